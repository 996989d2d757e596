// Lays out the tracks, and draws them with their axes and legends.

const FONT = '11px system-ui, sans-serif';

const makeTracks = () => {
  const scale = latencyScale();
  tracks = [
    data.faults.length && faultTrack(),
    links.length && linkTrack(),
    Object.keys(data.roles).length && roleTrack(),
    data.facts.length && factTrack(),
    operationTrack(),
    eventList && nodeTrack(),
    throughputTrack(),
    ...(view.showsLatency ? data.latencies.series : []).map((series, index) => latencyTrack(series, index, scale)),
    Object.keys(data.rates.nodes).length && countTrack('Successes by node', data.rates, (count) => `completed ${counted(count, 'operation')}`),
    data.syncs && countTrack('Disk syncs', data.syncs, (count) => `synced ${counted(count, 'time')}`),
    Object.keys(data.clocks).length && clockTrack(),
  ].filter(Boolean);
  let top = 34;
  for (const track of tracks) {
    // A track with row labels or ticks has its name and legend in a heading above it.
    track.heading = track.labels || track.ticks ? 20 : 0;
    track.top = top + track.heading + 6;
    top = track.top + track.height + 6;
  }
  // Leave room for the lower time axis.
  return top + 20;
};

const drawLegend = (entries, start, py) => {
  let px = start;
  for (const entry of entries) {
    context.fillStyle = context.strokeStyle = colours[entry.colour];
    if (entry.shape === 'box') context.fillRect(px, py - 9, 16, 10);
    else if (entry.shape === 'dot') context.fillRect(px + 10, py - 7, 6, 6);
    else if (entry.shape) outlinedBox(px, py - 9, 16, 10, entry.shape === 'tinted');
    else stroke(entry, () => { context.moveTo(px, py - 4); context.lineTo(px + 16, py - 4); });
    text(entry.label, px + 21, py, colours.soft);
    px += context.measureText(entry.label).width + 36;
  }
};

// Draws a track's name, legend, row labels and tick labels.
const drawLabels = ({ name, top, heading, legend, labels, ticks, step = 18 }) => {
  const edge = top - heading - 6;
  context.fillStyle = colours.card;
  context.fillRect(0, edge, width, heading && heading + 1);
  context.fillStyle = colours.line;
  context.fillRect(0, edge, width, 1);
  context.font = `600 ${FONT}`;
  text(name, 8, edge + (heading ? 15 : 18), colours.ink);
  const nameEnd = context.measureText(name).width + 24;
  context.font = FONT;
  drawLegend(legend ?? [], Math.max(left, nameEnd), edge + 15);
  context.textAlign = 'right';
  if (step >= 9) labels?.forEach((label, row) => text(label, left - 8, top + (row + 0.5) * step + 3, colours.ink, left - 12));
  for (const [y, label] of ticks ?? []) text(label, left - 8, top + y + 4, colours.soft);
  context.textAlign = 'left';
};

const axis = (bottom) => {
  const room = (view.to - view.from) / Math.max(2, (width - left) / 110);
  const step = roundStep(Math.max(room, data.timed ? 1 : 1000));
  const digits = Math.max(0, Math.min(6, 6 - Math.floor(Math.log10(step))));
  for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) {
    context.fillStyle = colours.line;
    context.fillRect(Math.round(x(at)), 4, 1, bottom);
    for (const py of [13, bottom - 6]) text(time(at, digits), x(at) + 3, py, colours.soft, width - x(at) - 3);
  }
};

let height = 0;
const draw = () => {
  context.clearRect(0, 0, width, height);
  context.font = FONT;
  axis(height);
  // Faults are drawn in the background.
  context.globalAlpha = 0.08;
  context.fillStyle = colours.band;
  for (const { from, to } of data.faults) context.fillRect(Math.max(x(from), left), 18, Math.max(Math.min(x(to ?? data.end), width) - Math.max(x(from), left), 0), height);
  context.globalAlpha = 1;
  data.phases.forEach(([at, phase], i) => {
    if (at < view.from || at > view.to) return;
    context.fillStyle = colours.soft;
    context.fillRect(x(at), 18, 1, height);
    const next = data.phases[i + 1];
    text(phase, x(at) + 3, 29, colours.soft, next ? x(next[0]) - x(at) : width - x(at));
  });
  context.save();
  context.beginPath();
  context.rect(left, 18, width - left, height);
  context.clip();
  for (const track of tracks) {
    context.fillStyle = colours.line;
    for (const [y] of track.ticks ?? []) context.fillRect(left, Math.round(track.top + y), width, 1);
    track.draw(track.top);
  }
  const item = data.anomalies[view.anomaly];
  if (item) {
    context.strokeStyle = colours.bad;
    context.setLineDash([4, 3]);
    context.strokeRect(x(item.from) - 3, 20, x(item.to) - x(item.from) + 6, height - 24);
    context.setLineDash([]);
  }
  if (eventList?.cursorTime() >= 0) {
    context.fillStyle = colours.lead;
    context.fillRect(x(eventList.cursorTime()) - 1, 18, 2, height);
  }
  context.restore();
  context.fillStyle = colours.paper;
  context.fillRect(0, 0, left, height);
  tracks.forEach(drawLabels);
};

let scheduled = false;
const redraw = () => {
  if (scheduled) return;
  scheduled = true;
  requestAnimationFrame(() => { scheduled = false; draw(); });
};

const resize = () => {
  const style = getComputedStyle(document.documentElement);
  for (const name of ['ink', 'soft', 'paper', 'card', 'line', 'ok', 'fail', 'info', 'bad', 'lead', 'band', 'link']) colours[name] = style.getPropertyValue(`--${name}`).trim();
  width = Math.max(canvas.clientWidth, 240);
  left = gutter();
  height = makeTracks();
  const ratio = Math.min(window.devicePixelRatio || 1, 3);
  canvas.style.height = `${height}px`;
  [canvas.width, canvas.height] = [width * ratio, height * ratio];
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  draw();
};
