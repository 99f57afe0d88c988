// Loads the libraries that are no modules, once, and only where they are needed.

const loading = new Map();

/** Returns a promise of a script or a style sheet of the folder `vendor`. */
export function load(name) {
  if (!loading.has(name)) {
    loading.set(name, new Promise((done, failed) => {
      const isScript = name.endsWith(".js");
      const element = Object.assign(document.createElement(isScript ? "script" : "link"),
        isScript ? { src: `vendor/${name}` } : { rel: "stylesheet", href: `vendor/${name}` },
        { onload: done, onerror: () => { loading.delete(name); element.remove(); failed(); } });
      document.head.append(element);
    }));
  }
  return loading.get(name);
}
