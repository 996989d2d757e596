// The tracks of faults, links, roles and node events. A track has a `name`, a `height`, `draw(top)`, and `hit(x, y)`,
// which returns its tooltip. It may have row `labels`, y-axis `ticks`, a `legend`, and `select(x, y)`, which moves the
// cursor of the events.

// Packs overlapping bars into as few rows as possible.
const pack = (bars, max) => {
  const ends = [];
  for (const bar of bars) {
    let row = ends.findIndex((end) => end <= bar.from);
    if (row < 0) row = ends.length < max ? ends.length : bars.indexOf(bar) % max;
    ends[row] = Math.max(ends[row] ?? 0, bar.to ?? data.end);
    bar.row = row;
  }
  return ends.length;
};

const faultTrack = () => {
  const rows = pack(data.faults, 8);
  const last = [];
  for (const item of data.faults) {
    if (last[item.row]) last[item.row].next = item;
    last[item.row] = item;
  }
  const inside = (item, px, row) => item.row === row && x(item.from) - 2 <= px && x(item.to ?? data.end) + 2 >= px;
  return {
    name: 'Faults', height: rows * 18,
    draw(top) {
      for (const item of data.faults) {
        const [from, to] = [Math.max(x(item.from), left), Math.min(x(item.to ?? data.end), width)];
        if (to < left || from > width) continue;
        context.fillStyle = colours.band;
        context.globalAlpha = item.verified ? 0.8 : 0.35;
        context.fillRect(from, top + item.row * 18 + 1, Math.max(to - from, 2), 15);
        context.globalAlpha = 1;
        // A brief fault, such as an action, is labelled in the gap after its bar.
        const gap = Math.min(item.next ? x(item.next.from) : width, width) - to;
        const baseline = top + item.row * 18 + 12;
        if (to - from < 60 && gap > 60) text(item.what, to + 6, baseline, colours.band, gap - 10);
        else text(item.what, from + 4, baseline, colours.paper, to - from - 6);
      }
    },
    hit: (px, py) => data.faults.filter((item) => inside(item, px, Math.floor(py / 18))).map(fault).join('\n\n'),
  };
};

// The link faults of each pair of hosts, in one or both directions.
const pairs = new Map();
for (const item of data.faults) {
  for (const [from, to] of item.links) {
    const back = from.localeCompare(to, undefined, { numeric: true }) > 0;
    const name = back ? `${to} – ${from}` : `${from} – ${to}`;
    if (!pairs.has(name)) pairs.set(name, []);
    pairs.get(name).push({ item, back });
  }
}
const links = byName(pairs);
const LINKS = 36;
if (links.length > LINKS) data.omitted.push(`${links.splice(LINKS).length} more affected links`);
const linkTrack = () => ({
  name: 'Affected links', height: links.length * 14, labels: links.map(([name]) => name), step: 14,
  draw(top) {
    links.forEach(([, affected], row) => {
      for (const { item, back } of affected) {
        const [from, to] = [Math.max(x(item.from), left), Math.min(x(item.to ?? data.end), width)];
        if (to < left || from > width) continue;
        context.fillStyle = colours.band;
        context.globalAlpha = item.kind === 'partition' ? 0.85 : 0.45;
        context.fillRect(from, top + row * 14 + (back ? 7 : 3), Math.max(to - from, 1), 4);
        context.globalAlpha = 1;
      }
    });
  },
  hit(px, py) {
    const [name, affected] = links[Math.floor(py / 14)] ?? ['', []];
    const at = atX(px);
    const here = affected.filter(({ item }) => item.from <= at && (item.to ?? data.end) >= at);
    const [a, b] = name.split(' – ');
    return here.map(({ item, back }) => `${back ? `${b} → ${a}` : `${a} → ${b}`}: ${item.what}`).join('\n');
  },
});

const roleTrack = () => {
  const nodes = byName(Object.entries(data.roles));
  return {
    legend: [{ label: 'acts as leader', colour: 'lead', shape: 'box' }, { label: 'other role', colour: 'line' }],
    name: 'Node roles', height: nodes.length * 18, labels: nodes.map(([node]) => node),
    draw(top) {
      nodes.forEach(([, spans], row) => {
        for (const item of spans) {
          if (item.to < view.from || item.from > view.to) continue;
          const [from, to] = [Math.max(x(item.from), left), Math.min(x(item.to), width)];
          context.fillStyle = item.leads ? colours.lead : colours.line;
          const [barHeight, low] = item.leads ? [2, 14] : [7, 3];
          context.fillRect(from, top + row * 18 + barHeight, Math.max(to - from, 1), low);
          if (item.leads) text(item.role, from + 4, top + row * 18 + 13, colours.paper, to - from - 6);
        }
      });
    },
    hit(px, py) {
      const [node, spans] = nodes[Math.floor(py / 18)] ?? ['', []];
      const at = atX(px);
      const item = spans.findLast((some) => some.from <= at && some.to >= at);
      return item ? `${node}: ${item.role}${item.leads ? ' (acts as leader)' : ''}\n${time(item.from)} to ${time(item.to)}` : '';
    },
  };
};

// Event rates per node.
const countTrack = (name, { width: step, nodes: byNode }, label) => {
  const nodes = byName(Object.entries(byNode));
  const max = nodes.reduce((all, [, counts]) => counts.reduce((max, count) => Math.max(max, count), all), 1);
  return {
    name, height: nodes.length * 16, labels: nodes.map(([node]) => node), step: 16,
    legend: [{ label: `full height: ${rate(max, step)}`, colour: 'ok', shape: 'box' }],
    draw(top) {
      context.fillStyle = colours.ok;
      nodes.forEach(([, counts], row) => counts.forEach((count, i) => {
        const from = x(i * step);
        if (!count || from > width) return;
        const barHeight = Math.max(2, 14 * (count / max));
        context.fillRect(from, top + row * 16 + 15 - barHeight, Math.max(x((i + 1) * step) - from, 1), barHeight);
      }));
    },
    hit(px, py) {
      const [node, counts] = nodes[Math.floor(py / 16)] ?? ['', []];
      const i = Math.floor(atX(px) / step);
      return counts[i] === undefined ? '' : `${node} ${label(counts[i])}\nwithin ${span(step)} from ${time(i * step)}`;
    },
  };
};

const factTrack = () => ({
  name: 'Node events', height: 16,
  draw(top) {
    context.fillStyle = colours.ink;
    for (const [at] of data.facts) if (at >= view.from && at <= view.to) context.fillRect(x(at), top + 3, 2, 10);
  },
  hit(px) {
    const near = ((view.to - view.from) / (width - left)) * 4;
    return data.facts.filter(([at]) => Math.abs(at - atX(px)) < near).slice(0, 8).map(([at, label]) => `${time(at)} ${label}`).join('\n');
  },
});
