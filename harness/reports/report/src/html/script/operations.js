// The track of client operations.

const outlinedBox = (px, py, boxWidth, boxHeight, indeterminate) => {
  // Clamp to the canvas: dashing a bar that is millions of pixels wide is slow.
  const [from, to] = [Math.max(px, -2), Math.min(px + boxWidth, width + 2)];
  context.save();
  if (indeterminate) context.setLineDash([3, 2]);
  context.strokeRect(from + 0.5, py + 0.5, to - from - 1, boxHeight - 1);
  context.globalAlpha = indeterminate ? 0.2 : 0;
  context.fillRect(from, py, to - from, boxHeight);
  context.restore();
};

// Successive processes share a lane. Its label names the visible processes of the counterexample, or else the busiest
// visible process.
const laneLabels = () => {
  const lanes = data.lanes.map(() => ({ cited: new Set(), counts: new Map() }));
  for (let i = 0; i < ops.start.length && ops.start[i] <= view.to; i += 1) {
    if (ops.latency[i] >= 0 && ops.start[i] + ops.latency[i] < view.from) continue;
    const { cited, counts } = lanes[ops.lane[i]];
    if (core.has(i)) cited.add(ops.process[i]);
    counts.set(ops.process[i], (counts.get(ops.process[i]) ?? 0) + 1);
  }
  return lanes.map(({ cited, counts }, row) => {
    const [host, fallback] = data.lanes[row];
    const [busiest] = [...counts].reduce((best, entry) => (entry[1] > best[1] ? entry : best), [fallback, 0]);
    const processes = cited.size ? [...cited].join(', ') : busiest;
    return `${width < 600 ? 'p' : 'process '}${processes}${host ? ` on ${host}` : ''}`;
  });
};

const operationTrack = () => {
  const lane = Math.max(3, Math.min(18, Math.floor(760 / data.lanes.length)));
  const rect = (i, top) => {
    const from = x(ops.start[i]);
    const to = ops.latency[i] < 0 ? width : x(ops.start[i] + ops.latency[i]);
    return [from, top + ops.lane[i] * lane, Math.max(to - from, 1.2), lane - (lane > 10 ? 2 : 1)];
  };
  const shape = (i, top) => {
    const [px, py, barWidth, barHeight] = rect(i, top);
    if (px + barWidth < left || px > width) return;
    const colour = impossible.has(i) ? colours.bad : colours[OUTCOMES[ops.outcome[i]]];
    context.fillStyle = context.strokeStyle = colour;
    // Solid for ok, hollow for fail, tinted and dashed for info: distinct without colours.
    if (ops.outcome[i] === 0 || barWidth < 4 || barHeight < 5) context.fillRect(px, py, barWidth, barHeight);
    else outlinedBox(px, py, barWidth, barHeight, ops.outcome[i] === 2);
    if (barWidth > 34 && barHeight >= 12) {
      const start = Math.max(px, left) + 3;
      text(ops.label[i], start, py + barHeight / 2 + 4, ops.outcome[i] === 0 ? colours.paper : colours.ink, px + barWidth - start - 3);
    }
  };
  const marked = (i, top, colour) => {
    const [px, py, barWidth, barHeight] = rect(i, top);
    if (px + barWidth < left || px > width) return;
    context.strokeStyle = colour;
    context.lineWidth = 2.5;
    context.strokeRect(px - 1.5, py - 1, barWidth + 3, barHeight + 2);
    context.lineWidth = 1;
  };
  const first = () => lowerBound(ops.start, view.from - longest);
  return {
    name: 'Operations', height: lane * data.lanes.length, step: lane,
    get labels() { return laneLabels(); },
    legend: [
      { label: 'ok', colour: 'ok', shape: 'box' },
      { label: 'fail', colour: 'fail', shape: 'hollow' },
      { label: 'info (indeterminate)', colour: 'info', shape: 'tinted' },
      core.size && { label: 'counterexample', colour: 'bad', shape: 'hollow' },
      [...core].some((i) => impossible.has(i)) && { label: 'impossible', colour: 'bad', shape: 'box' },
    ].filter(Boolean),
    draw(top) {
      for (const [row, at, ...counts] of data.aggregated?.cells ?? []) {
        const from = at * data.aggregated.width;
        if (from + data.aggregated.width < view.from || from > view.to) continue;
        const all = counts[0] + counts[1] + counts[2];
        const [px, barWidth] = [x(from), Math.max(x(from + data.aggregated.width) - x(from), 1)];
        let py = top + row * lane;
        counts.forEach((count, outcome) => {
          const barHeight = ((lane - 1) * count) / all;
          context.fillStyle = colours[OUTCOMES[outcome]];
          context.globalAlpha = 0.55;
          context.fillRect(px, py, barWidth, barHeight);
          py += barHeight;
        });
        context.globalAlpha = 1;
      }
      const last = lowerBound(ops.start, view.to);
      // Draw only one operation of each outcome per pixel.
      const seen = new Set();
      const scale = (width - left) / (view.to - view.from);
      for (let i = first(); i < last; i += 1) {
        const small = ops.latency[i] >= 0 && ops.latency[i] * scale < 1;
        const key = small ? (Math.floor(x(ops.start[i])) * 512 + ops.lane[i]) * 3 + ops.outcome[i] : -1;
        if (key >= 0 && seen.has(key)) continue;
        seen.add(key);
        shape(i, top);
      }
      for (const i of core) {
        if (impossible.has(i)) shape(i, top);
        marked(i, top, colours.bad);
      }
      for (const i of view.marked) marked(i, top, colours.lead);
    },
    find(px, py) {
      const [row, at] = [Math.floor(py / lane), atX(px)];
      const near = ((view.to - view.from) / (width - left)) * 3;
      let best = -1;
      for (let i = first(); i < ops.start.length && ops.start[i] <= at + near; i += 1) {
        const end = ops.latency[i] < 0 ? Infinity : ops.start[i] + ops.latency[i];
        if (ops.lane[i] === row && end >= at - near) best = i;
      }
      return best;
    },
    select(px, py) {
      const found = this.find(px, py);
      if (found >= 0) eventList.selectOperation(ops.process[found], ops.start[found]);
      else eventList.moveCursor(eventList.lastEventAt(atX(px)));
    },
    hit(px, py) {
      const found = this.find(px, py);
      if (found >= 0) return operation(found);
      const row = Math.floor(py / lane);
      const at = Math.floor(atX(px) / (data.aggregated?.width ?? 1));
      const cell = data.aggregated?.cells.find((item) => item[0] === row && item[1] === at);
      return cell ? `${cell[2]} ok, ${cell[3]} fail, ${cell[4]} info\nwithin ${span(data.aggregated.width)}` : '';
    },
  };
};
