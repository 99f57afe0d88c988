// One graph of values over time, with its last, lowest and highest value in words.
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { load } from "./library.js";

const HEIGHT = 130;

/** Writes times as the reader's language does: hours within a day, dates over a week. */
function times(_, ticks) {
  const isLong = ticks.length > 1 && ticks[ticks.length - 1] - ticks[0] > 86400;
  const form = isLong ? { day: "numeric", month: "numeric" } : { hour: "2-digit", minute: "2-digit" };
  return ticks.map((tick) => new Date(tick * 1000).toLocaleString([], form));
}

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

export function Graph({ title, from, step, values, format, least }) {
  const place = useRef(null);
  const [plot, setPlot] = useState(null);
  const data = [values.map((_, at) => (from + at * step) / 1000), values];
  useEffect(() => {
    let made = null;
    let isHere = true;
    const width = () => place.current.clientWidth;
    const resize = () => made?.setSize({ width: width(), height: HEIGHT });
    const draw = (Plot) => {
      if (!isHere) return;
      const axis = { stroke: () => colour("--quiet"), grid: { stroke: () => colour("--line"), width: 1 }, ticks: { show: false } };
      made = new Plot({
        width: width(), height: HEIGHT, legend: { show: false }, cursor: { y: false },
        series: [{}, { stroke: () => colour("--accent"), width: 1.5, fill: () => colour("--good-soft"), spanGaps: false }],
        axes: [{ ...axis, size: 28, space: 80, values: times }, { ...axis, size: 62, values: (_, ticks) => ticks.map(format) }],
        scales: { x: { range: ({ data: [at] }) => [at[0], at.at(-1)] }, y: { range: (_, low, high) => [Math.min(0, low), Math.max(high, least)] } },
      }, data, place.current);
      setPlot(made);
      window.addEventListener("resize", resize);
    };
    Promise.all(["uplot.js", "uplot.css"].map(load)).then(() => draw(window.uPlot), () => {}); // the values stand above it in words
    return () => { isHere = false; window.removeEventListener("resize", resize); made?.destroy(); };
  }, []);
  useEffect(() => { plot?.setData(data); }, [plot, from, values]);
  const known = values.filter((value) => value !== null);
  const last = [...values].reverse().find((value) => value !== null);
  return html`<figure><figcaption><strong>${title}</strong> ${format(last)}${" "}
      <span class="quiet">min ${format(Math.min(...known))}, max ${format(Math.max(...known))}</span></figcaption>
    <div ref=${place} aria-hidden="true"></div></figure>`;
}
