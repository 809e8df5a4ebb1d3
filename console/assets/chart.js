// Charts of recent activity and of a group's lag. Hovering or the arrow keys show a value, and dragging zooms in on a time range.
(() => {
  const main = document.getElementById("main"), gap = 10 * 60, height = 120; // gap: seconds without a sample that break the line; height: pixels
  const color = name => () => getComputedStyle(document.documentElement).getPropertyValue(name);
  const utc = seconds => new Date(seconds * 1000).toISOString().slice(11, seconds % 60 ? 19 : 16);
  const short = n => new Intl.NumberFormat("en", {notation: n >= 1e5 ? "compact" : "standard", maximumFractionDigits: n >= 100 ? 0 : 2}).format(n);
  const valueOf = (sample, field) => field.split(".").reduce((in_, name) => in_?.[name], sample) ?? null;

  const plots = new Map(); // by field
  let samples = [], hours = 6, zoomed = null, fetching = false;

  const span = () => {
    const last = samples.at(-1).time_ms / 1000, first = samples[0].time_ms / 1000;
    return zoomed ?? [Math.max(first, last - hours * 3600), last];
  };
  // dataOf returns the times, the values, and a second series that marks the values that are only lower bounds.
  const dataOf = field => {
    const times = [], values = [], bounds = [];
    for (const m of samples) {
      const time = m.time_ms / 1000;
      if (time - times.at(-1) > gap) times.push(time - 1), values.push(null), bounds.push(null);
      times.push(time), values.push(valueOf(m, field)), bounds.push(valueOf(m, field + "_incomplete") ? values.at(-1) : null);
    }
    return [times, values, bounds];
  };
  const draw = () => {
    const [min, max] = span();
    for (const [field, plot] of plots) {
      plot.batch(() => {
        plot.setData(dataOf(field), false);
        plot.setScale("x", {min, max});
      });
    }
  };
  const zoom = to => {
    zoomed = to;
    main.querySelector(".charts button").hidden = !to;
    main.querySelector(".charts .hint").hidden = !!to;
    draw();
  };

  // read shows the value under the cursor. Without a cursor, the ARIA slider position is the latest sample.
  const read = (plot, figure) => {
    const at = plot.cursor.idx, value = at == null ? null : plot.data[1][at];
    const qualifier = plot.data[2][at] == null ? "" : "at least ";
    const text = value == null ? "" : `${utc(plot.data[0][at])} UTC: ${qualifier}${short(value)} ${figure.dataset.unit}`;
    const box = plot.root.parentElement;
    box.querySelector("output").textContent = text;
    const last = plot.data[0].length - 1;
    for (const [name, ariaValue] of [["text", text], ["now", at ?? last], ["max", last]]) box.setAttribute("aria-value" + name, ariaValue);
  };

  const make = figure => {
    const box = figure.querySelector(".plot"), field = figure.dataset.field;
    const axis = {stroke: color("--quiet"), grid: {stroke: color("--line"), width: 1}, ticks: {show: false}, font: "11px system-ui, sans-serif"};
    const plot = new uPlot({
      width: box.clientWidth, height, legend: {show: false}, tzDate: seconds => uPlot.tzDate(new Date(seconds * 1000), "UTC"),
      cursor: {
        y: false, sync: {key: "hours", filters: {pub: type => type.startsWith("mousemove") || type === "mouseleave"}},
        drag: {x: true, y: false, setScale: false}, points: {size: 7},
        bind: {dblclick: () => () => zoom(null)},
      },
      scales: {y: {range: (_, __, max) => [0, max > 0 ? max * 1.05 : 1]}},
      axes: [
        {...axis, size: 22, space: 55, values: (_, all) => all.map(utc)},
        {...axis, size: 44, space: 30, values: (_, all) => all.map(short)},
      ],
      series: [
        {}, {stroke: color("--link"), fill: color("--lead-soft"), width: 1.5, points: {show: false}},
        {stroke: color("--warn"), width: 2, points: {show: true, size: 4, fill: color("--warn")}},
      ],
      hooks: {
        setCursor: [plot => plot.root.parentElement && read(plot, figure)],
        setSelect: [plot => {
          const {left, width} = plot.select;
          if (width > 0) zoom([plot.posToVal(left, "x"), plot.posToVal(left + width, "x")]);
          plot.setSelect({left: 0, width: 0, top: 0, height: 0}, false);
        }],
      },
    }, dataOf(field), box);
    box.append(document.createElement("output"));
    for (const [name, value] of Object.entries({role: "slider", tabindex: 0, "aria-label": figure.querySelector("figcaption").firstChild.data.trim()})) {
      box.setAttribute(name, value);
    }
    box.addEventListener("keydown", event => move(event, plot));
    new ResizeObserver(() => plot.setSize({width: box.clientWidth, height})).observe(box);
    plots.set(field, plot);
  };

  // move handles the keys that move the cursor to another sample, zoom in around the cursor, or zoom out.
  const move = (event, plot) => {
    const times = plot.data[0], {min, max} = plot.scales.x, at = plot.cursor.idx ?? times.length - 1;
    const to = {ArrowLeft: at - 1, ArrowRight: at + 1, PageUp: at - 20, PageDown: at + 20, Home: 0, End: times.length - 1}[event.key];
    if (to !== undefined) {
      const seen = times.map((time, i) => time >= min && time <= max ? i : -1).filter(i => i >= 0);
      const i = Math.min(Math.max(to, seen[0]), seen.at(-1));
      plot.setCursor({left: plot.valToPos(times[i], "x"), top: 0});
    } else if (event.key === "+") {
      const middle = times[at], half = (max - min) / 4;
      zoom([Math.max(times[0], middle - half), Math.min(times.at(-1), middle + half)]);
    } else if (event.key === "-" || event.key === "Escape") {
      zoom(null);
    } else return;
    event.preventDefault();
  };

  // update fetches the samples that the charts are missing and redraws them.
  const update = async () => {
    const charts = main.querySelector(".charts"), latest = +charts?.dataset.latest;
    if (!charts || fetching || samples.at(-1)?.time_ms >= latest) return;
    fetching = true;
    try {
      const response = await fetch(`${charts.dataset.source}?since=${samples.at(-1)?.time_ms ?? 0}`, {headers: {"HX-Request": "true"}});
      if (!response.ok) return; // live.js reports the error.
      const oldest = latest - 6 * 3600_000;
      const body = await response.json(); // The activity is a plain list, and the lag of a group is an object.
      samples = samples.concat(body.samples ?? body).filter(m => m.time_ms >= oldest);
    } catch {
      return;
    } finally {
      fetching = false;
    }
    if (!samples.length) return; // The history was discarded after the page was rendered.
    const choice = charts.querySelector("fieldset");
    if (choice.hidden) {
      choice.hidden = false;
      choice.querySelector(`[value="${hours}"]`).checked = true;
      choice.addEventListener("change", event => { hours = +event.target.value; zoom(null); });
      choice.querySelector("button").addEventListener("click", () => zoom(null));
    }
    for (const figure of charts.querySelectorAll("figure")) if (!figure.querySelector(".uplot")) make(figure);
    draw();
  };
  document.addEventListener("htmx:after:swap", update);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => plots.forEach(plot => plot.redraw()));
  update();
})();
