// One graph of values over time, with its last, lowest and highest value in words.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { load } from "./library.js";

const HEIGHT = 210;
const FEWEST_POINTS = 5;
const COLOURS = 12;
// The distances of the value axis's lines. Each is a whole percent of a CPU, so that no label is rounded.
const STEPS = Array.from({ length: 13 }, (_, power) => [10, 20, 50].map((step) => step * 10 ** power)).flat();
// Those of the time axis, in seconds; its labels show whole minutes.
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 5760].map((minutes) => 60 * minutes);
/** Each time span with the history that it is a part of, and its length in seconds. */
export const SPANS = { "1 hour": ["hour", 3600], "1 day": ["week", 86400], "7 days": ["week", 604800] };

export const SpanChoice = ({ span, choose }) => html`<div class="segments">${Object.keys(SPANS).map((name) => html`
  <button type="button" aria-pressed=${span === name} onClick=${() => choose(name)}>${name}</button>`)}</div>`;

/** Writes times as the reader's language does: hours within a day, dates over a week. */
function times(_, ticks) {
  const isLong = ticks.length > 1 && ticks[ticks.length - 1] - ticks[0] > 86400;
  const form = isLong ? { day: "numeric", month: "numeric" } : { hour: "2-digit", minute: "2-digit" };
  return ticks.map((tick) => new Date(tick * 1000).toLocaleString([], form));
}

/** Returns the places of values without a neighbour, which no line would show. */
const loners = ({ data }, row) => data[row].flatMap((value, at, all) => (value !== null && (all[at - 1] ?? all[at + 1] ?? null) === null ? [at] : []));

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

/** Each of `series` has a `name` and `values`. The time before the first value is not shown. */
export function Graph({ title, from, step, series, format, least }) {
  const place = useRef(null);
  const [plot, setPlot] = useState(null);
  const { length } = series[0].values;
  const firstKnown = Math.min(...series.map(({ values }) => values.findIndex((value) => value !== null)).filter((at) => at >= 0));
  const skipped = Math.max(0, Math.min(firstKnown, length - FEWEST_POINTS));
  const data = [series[0].values.map((_, at) => (from + at * step) / 1000), ...series.map(({ values }) => values)].map((row) => row.slice(skipped));
  const isSingle = series.length === 1;
  useEffect(() => {
    let made = null;
    let isHere = true;
    const width = () => place.current.clientWidth;
    const resize = () => made?.setSize({ width: width(), height: HEIGHT });
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const recolour = () => made?.redraw();
    const draw = (Plot) => {
      if (!isHere) return;
      const axis = { stroke: () => colour("--quiet"), grid: { stroke: () => colour("--line"), width: 1 }, ticks: { show: false }, font: "12px Inter, system-ui, sans-serif" };
      made = new Plot({
        width: width(), height: HEIGHT, padding: [8, 28, 0, 0], legend: { show: false }, cursor: { y: false },
        series: [{}, ...series.map((_, at) => ({
          stroke: () => colour(isSingle ? "--accent" : `--part${at % COLOURS}`), width: 2,
          fill: () => (isSingle ? colour("--good-soft") : `${colour(`--part${at % COLOURS}`)}1a`),
          points: { show: false, filter: loners },
        }))],
        axes: [{ ...axis, size: 28, space: 80, incrs: TIME_STEPS, values: times }, { ...axis, size: 62, incrs: STEPS, values: (_, ticks) => ticks.map(format) }],
        scales: { x: { range: ({ data: [at] }) => [at[0], at.at(-1)] }, y: { range: (_, low, high) => [Math.min(0, low), Math.max(1.1 * high, least)] } },
      }, data, place.current);
      setPlot(made);
      window.addEventListener("resize", resize);
      scheme.addEventListener("change", recolour);
    };
    Promise.all(["uplot.js", "uplot.css"].map(load)).then(() => draw(window.uPlot), () => {}); // the values stand above it in words
    return () => {
      isHere = false;
      window.removeEventListener("resize", resize);
      scheme.removeEventListener("change", recolour);
      made?.destroy();
    };
  }, []);
  useEffect(() => { plot?.setData(data); }, [plot, from, series]);
  const known = series[0].values.filter((value) => value !== null);
  const last = (values) => format(values.filter((value) => value !== null).at(-1));
  const most = (values) => format(Math.max(0, ...values.filter((value) => value !== null)));
  return html`<figure><figcaption><strong>${title}</strong>
      ${isSingle ? html`<span>${last(known)} <span class="quiet">min ${format(Math.min(...known))}, max ${format(Math.max(...known))}</span></span>`
    : series.map(({ name, values }, at) => html`<span key=${name}><span class="swatch part${at % COLOURS}"></span> ${name} <span class="quiet">max ${most(values)}</span></span>`)}</figcaption>
    <div ref=${place} aria-hidden="true"></div></figure>`;
}
