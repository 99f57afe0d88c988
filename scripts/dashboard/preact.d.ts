// The types of the dashboard's vendored Preact, which is minified.
export class Component {}
export function createContext<T>(value: T): { Provider: unknown; value?: T };
export function h(tag: string, attributes: object, ...children: unknown[]): unknown;
export function html(strings: TemplateStringsArray, ...values: unknown[]): unknown;
export function render(element: unknown, parent: Element): void;
export function useContext<T>(context: { value?: T }): T;
export function useEffect(effect: () => void | (() => void), inputs?: unknown[]): void;
export function useErrorBoundary(report: (error: unknown) => void): [unknown];
export function useLayoutEffect(effect: () => void | (() => void), inputs?: unknown[]): void;
export function useRef<T>(value: T): { current: T };
export function useState<T>(value: T): [T, (next: T | ((before: T) => T)) => void];
