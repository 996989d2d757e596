// Zooming, panning, search and tooltips.

const show = (from, to) => {
  const length = Math.min(Math.max(to - from, data.timed ? 20 : 2000), data.end * 1.02);
  const start = Math.min(Math.max((from + to - length) / 2, -data.end * 0.01), data.end * 1.01 - length);
  [view.from, view.to] = [start, start + length];
  redraw();
};
const zoom = (factor, at = (view.from + view.to) / 2) => show(at - (at - view.from) * factor, at + (view.to - at) * factor);
const pan = (share) => { const by = (view.to - view.from) * share; show(view.from + by, view.to + by); };
const goTo = (from, to) => { const room = Math.max((to - from) * 0.4, data.timed ? 2000 : 4000); show(from - room, to + room); };

const anomaly = (step) => {
  const count = data.anomalies.length;
  if (!count) { selection.textContent = 'No anomalies.'; return; }
  view.anomaly = (Math.max(view.anomaly, step < 0 ? 0 : -1) + step + count) % count;
  const item = data.anomalies[view.anomaly];
  goTo(item.from, item.to);
  selection.textContent = `${view.anomaly + 1} of ${count}, ${time(item.from)}: ${item.what}`;
};

const search = (label) => {
  view.query = label;
  const parts = label.toLowerCase().split(/\s+/).filter(Boolean);
  const fits = (i) => { const line = `p${ops.process[i]} ${ops.label[i]}`.toLowerCase(); return parts.every((part) => line.includes(part)); };
  view.found = parts.length ? ops.label.map((_, i) => i).filter(fits) : [];
  view.marked = new Set(view.found.slice(0, 2000));
  view.at = -1;
  const scope = data.aggregated ? ` among the ${ops.label.length} individually drawn operations` : '';
  count.textContent = parts.length ? `${view.found.length} found${scope}` : '';
  redraw();
};
const hit = (step) => {
  if (!view.found.length) return;
  view.at = (Math.max(view.at, step < 0 ? 0 : -1) + step + view.found.length) % view.found.length;
  const i = view.found[view.at];
  const half = Math.max((view.to - view.from) / 2, 1);
  const near = Math.min(half, Math.max(ops.latency[i] * 10, 20000));
  show(ops.start[i] - near, ops.start[i] + near);
  count.textContent = `${view.at + 1} of ${view.found.length}`;
  selection.textContent = operation(i);
};

// ---- tools ----

const tools = document.getElementById('tools');
const button = (label, title, act) => {
  const element = document.createElement('button');
  Object.assign(element, { type: 'button', textContent: label, title });
  element.addEventListener('click', act);
  tools.append(element);
  return element;
};
button('−', 'Zoom out (-)', () => zoom(2));
button('+', 'Zoom in (+)', () => zoom(0.5));
button('All', 'Show the whole run (0)', () => show(0, data.end));
button('◀', 'Earlier (←)', () => pan(-0.5));
button('▶', 'Later (→)', () => pan(0.5));
if (data.anomalies.length) button(`Next anomaly (${data.anomalies.length})`, 'Next anomaly (n); previous anomaly (p)', () => anomaly(1));
if (!view.showsLatency) {
  const toggle = button('Latency', 'Show or hide the plots of simulated latency', () => {
    view.showsLatency = !view.showsLatency;
    toggle.ariaPressed = view.showsLatency;
    resize();
  });
  Object.assign(toggle, { id: 'latency', ariaPressed: false });
}
const box = document.createElement('input');
Object.assign(box, { type: 'search', placeholder: 'Search: write x, p7, timeout', title: 'Search operations (/); Enter jumps to the next match' });
box.setAttribute('aria-label', 'Search operations');
const count = document.createElement('span');
count.className = 'count';
tools.append(box, count);
box.addEventListener('input', () => search(box.value));
box.addEventListener('keydown', (event) => { if (event.key === 'Enter') hit(event.shiftKey ? -1 : 1); });

const keys = {
  '+': () => zoom(0.5), '=': () => zoom(0.5), '-': () => zoom(2), 0: () => show(0, data.end), n: () => anomaly(1), p: () => anomaly(-1),
  ArrowLeft: () => pan(-0.2), ArrowRight: () => pan(0.2), '/': () => box.focus(),
};
document.addEventListener('keydown', (event) => {
  const typing = event.target.matches?.('input, textarea, select');
  if (typing || event.ctrlKey || event.metaKey || event.altKey || !keys[event.key]) return;
  event.preventDefault();
  keys[event.key]();
});

// Dragging moves, two fingers zoom, the wheel zooms with Ctrl: without it the page scrolls.
const pointers = new Map();
let pressedAt = 0;
const where = (event) => { const box = canvas.getBoundingClientRect(); return [event.clientX - box.left, event.clientY - box.top]; };
const under = (px, py) => tracks.find((track) => py >= track.top && py < track.top + track.height && px >= left);
canvas.addEventListener('pointerdown', (event) => {
  canvas.setPointerCapture(event.pointerId);
  pointers.set(event.pointerId, event.clientX);
  pressedAt = event.clientX;
  hint.hidden = true;
});
canvas.addEventListener('pointermove', (event) => {
  const before = pointers.get(event.pointerId);
  if (before === undefined) { explain(event); return; }
  const others = [...pointers].filter(([id]) => id !== event.pointerId).map(([, px]) => px);
  if (others.length) {
    const [was, is] = [Math.abs(before - others[0]), Math.abs(event.clientX - others[0])];
    if (was > 10 && is > 10) zoom(was / is, atX(where(event)[0]));
  } else pan((before - event.clientX) / (width - left));
  pointers.set(event.pointerId, event.clientX);
});
for (const name of ['pointerup', 'pointercancel']) canvas.addEventListener(name, (event) => pointers.delete(event.pointerId));
canvas.addEventListener('pointerleave', () => { hint.hidden = true; });
canvas.addEventListener('wheel', (event) => {
  if (event.ctrlKey || event.metaKey) zoom(event.deltaY > 0 ? 1.25 : 0.8, atX(where(event)[0]));
  else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) pan(event.deltaX / (width - left));
  else return;
  event.preventDefault();
}, { passive: false });
canvas.addEventListener('dblclick', (event) => zoom(0.33, atX(where(event)[0])));
canvas.addEventListener('click', (event) => {
  const [px, py] = where(event);
  const track = under(px, py);
  if (!track) return;
  selection.textContent = track.hit(px, py - track.top);
  // A drag ends with a click too.
  if (!eventList || Math.abs(event.clientX - pressedAt) > 3) return;
  if (track.select) track.select(px, py - track.top);
  else eventList.moveCursor(eventList.lastEventAt(atX(px)));
});
const explain = (event) => {
  const [px, py] = where(event);
  const track = under(px, py);
  const label = track ? track.hit(px, py - track.top) : '';
  hint.hidden = !label;
  hint.textContent = label;
  hint.style.left = `${Math.min(px + 14, Math.max(0, width - hint.offsetWidth - 4))}px`;
  hint.style.top = `${py + 16}px`;
};

const notes = ['Shaded bands are active faults. Drag or ← → to pan, Ctrl+wheel or + − to zoom, n for the next anomaly, / to search.'];
if (data.aggregated) {
  const range = `${time(ops.whole[0])} to ${time(Math.min(ops.whole[1], data.end))}`;
  notes.push(`${ops.label.length} of ${ops.total} operations are drawn individually (${range}).`);
  notes.push(`The rest are aggregated in buckets of ${span(data.aggregated.width)}, in paler colours; latency plots show only their slowest as dots.`);
}
if (!data.timed) notes.push('The history has no usable timestamps, so the x axis shows entry numbers.');
for (const item of data.omitted) notes.push(`Not shown: ${item}.`);
document.getElementById('help').textContent = notes.join(' ');

addEventListener('resize', resize);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', resize);
addEventListener('beforeprint', () => { document.documentElement.classList.add('print'); resize(); });
addEventListener('afterprint', () => { document.documentElement.classList.remove('print'); resize(); });
resize();
if (eventList) {
  // The timeline follows the cursor, and opens at the violation.
  eventList.onCursor(() => {
    const [at, half] = [eventList.cursorTime(), (view.to - view.from) / 2];
    if (at >= 0 && (at < view.from || at > view.to)) show(at - half, at + half); else redraw();
  });
  if (data.anomalies.length) goTo(data.anomalies[0].from, data.anomalies[0].to);
}
