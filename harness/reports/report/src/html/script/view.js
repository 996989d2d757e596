// The data, visible range and drawing primitives of the timeline. All tracks share one canvas and one time axis.

const data = JSON.parse(document.getElementById('data').textContent);
const canvas = document.getElementById('canvas');
const context = canvas.getContext('2d');
const hint = document.getElementById('hint');
const selection = document.getElementById('selection');
const ops = data.operations;
const OUTCOMES = ['ok', 'fail', 'info'];
const counted = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`;
// Sorts pairs by their names, with n2 before n10.
const byName = (pairs) => [...pairs].sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));

// The visible time range in µs, and the selection.
const view = { from: 0, to: data.end, found: [], at: -1, anomaly: -1, marked: new Set(), query: '' };
// Simulated latency says little about the program, so its plots start collapsed.
view.showsLatency = !document.getElementById('timeline').classList.contains('simulated');
const core = new Set(data.anomalies.flatMap((anomaly) => anomaly.operations));
const impossible = new Set(data.anomalies.map((anomaly) => anomaly.impossible));
let width = 0;
let left = 0;
let colours = {};
let tracks = [];
// Labels are narrower where there is little room.
const gutter = () => (width < 600 ? 84 : 150);

// ---- formatting ----

const time = (at, digits) => {
  if (!data.timed) return `entry ${Math.round(at / 1000)}`;
  return `${(at / 1e6).toFixed(digits ?? 3)} s`;
};
const span = (us) => {
  if (!data.timed) return `${Math.round(us / 1000)} entries`;
  if (us >= 1e6) return `${(us / 1e6).toFixed(2)} s`;
  return us >= 1e3 ? `${(us / 1e3).toFixed(1)} ms` : `${us} µs`;
};
const operation = (i) => {
  const end = ops.latency[i] < 0 ? 'no response' : `latency ${span(ops.latency[i])}`;
  const outcome = ['ok', 'fail', 'info (indeterminate)'][ops.outcome[i]];
  return `process ${ops.process[i]}: ${ops.label[i]}\nat ${time(ops.start[i], 6)}, ${end}; ${outcome}`;
};
const fault = (item) => {
  const until = item.to === null ? 'never healed' : `to ${time(item.to)}`;
  const evidence = item.evidence.slice(0, 6).join('\n');
  return `${item.what}\n${time(item.from)} ${until}; ${item.verified ? 'verified' : 'NOT VERIFIED'}\n${evidence}`;
};

// ---- drawing ----

const x = (at) => left + ((at - view.from) / (view.to - view.from)) * (width - left);
const atX = (px) => view.from + ((px - left) / (width - left)) * (view.to - view.from);
const text = (label, px, py, colour, max) => {
  context.fillStyle = colour;
  if (max === undefined) { context.fillText(label, px, py); return; }
  const needed = context.measureText(label).width;
  const fits = Math.floor((label.length * max) / needed);
  if (needed <= max) context.fillText(label, px, py);
  else if (fits >= 5) context.fillText(`${label.slice(0, fits - 2)}…`, px, py);
};
// The smallest of 1, 2 or 5 times a power of ten that is at least `min`.
const roundStep = (min) => {
  const decade = 10 ** Math.floor(Math.log10(min));
  return [1, 2, 5].map((factor) => factor * decade).find((step) => step >= min) ?? decade * 10;
};
// Binary search for the lower bound in a sorted list.
const lowerBound = (list, value) => {
  let [low, barHeight] = [0, list.length];
  while (low < barHeight) {
    const middle = (low + barHeight) >> 1;
    if (list[middle] < value) low = middle + 1; else barHeight = middle;
  }
  return low;
};
const longest = ops.latency.reduce((max, latency) => Math.max(max, latency), 0);
