// Draws a report's timeline on one canvas. Faults, leadership, operations and latencies share a time axis,
// so they can be compared vertically.
'use strict';

for (const button of document.querySelectorAll('.copy')) {
  button.addEventListener('click', async () => {
    const code = button.parentElement.querySelector('code');
    try {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = 'Copied';
    } catch {
      // A local file may lack clipboard access, so select the command for Ctrl-C.
      getSelection().selectAllChildren(code);
      button.textContent = 'Ctrl-C';
    }
    setTimeout(() => { button.textContent = 'Copy'; }, 1500);
  });
}

if (document.getElementById('data')) {
  const data = JSON.parse(document.getElementById('data').textContent);
  const canvas = document.getElementById('canvas');
  const pen = canvas.getContext('2d');
  const hint = document.getElementById('hint');
  const told = document.getElementById('told');
  const ops = data.operations;
  const OUTCOMES = ['ok', 'fail', 'info'];

  // The visible time range in µs, and the selection.
  const view = { from: 0, to: data.end, found: [], at: -1, anomaly: -1, marked: new Set(), query: '' };
  const core = new Set(data.anomalies.flatMap((anomaly) => anomaly.operations));
  let width = 0;
  let left = 0;
  let colours = {};
  let tracks = [];
  // Labels are narrower where there is little room.
  const gutter = () => (width < 600 ? 74 : 150);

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
    const end = ops.took[i] < 0 ? 'never answered' : `took ${span(ops.took[i])}`;
    const outcome = ['ok', 'did not happen', 'nobody knows whether it happened'][ops.outcome[i]];
    return `process ${ops.process[i]}: ${ops.words[i]}\nat ${time(ops.began[i], 6)}, ${end}; ${outcome}`;
  };
  const fault = (one) => {
    const until = one.to === null ? 'never healed' : `to ${time(one.to)}`;
    const proof = one.evidence.slice(0, 6).join('\n');
    return `${one.what}\n${time(one.from)} ${until}; ${one.proven ? 'proven' : 'NOT PROVEN'}\n${proof}`;
  };

  // ---- drawing ----

  const x = (at) => left + ((at - view.from) / (view.to - view.from)) * (width - left);
  const atX = (px) => view.from + ((px - left) / (width - left)) * (view.to - view.from);
  const text = (words, px, py, colour, most) => {
    pen.fillStyle = colour;
    if (most === undefined) { pen.fillText(words, px, py); return; }
    const fits = Math.floor(most / 6.3);
    if (fits >= 3) pen.fillText(words.length > fits ? `${words.slice(0, fits - 1)}…` : words, px, py);
  };
  // Binary search for the lower bound in a sorted list.
  const place = (list, value) => {
    let [low, high] = [0, list.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (list[middle] < value) low = middle + 1; else high = middle;
    }
    return low;
  };
  const longest = ops.took.reduce((most, took) => Math.max(most, took), 0);

  // Packs overlapping bars into as few rows as possible.
  const pack = (bars, most) => {
    const ends = [];
    for (const bar of bars) {
      let row = ends.findIndex((end) => end <= bar.from);
      if (row < 0) row = ends.length < most ? ends.length : bars.indexOf(bar) % most;
      ends[row] = Math.max(ends[row] ?? 0, bar.to ?? data.end);
      bar.row = row;
    }
    return ends.length;
  };

  const faultTrack = () => {
    const rows = pack(data.faults, 8);
    const inside = (one, px, row) => one.row === row && x(one.from) - 2 <= px && x(one.to ?? data.end) + 2 >= px;
    return {
      name: 'faults', height: rows * 18,
      draw(top) {
        for (const one of data.faults) {
          const [from, to] = [Math.max(x(one.from), left), Math.min(x(one.to ?? data.end), width)];
          if (to < left || from > width) continue;
          pen.fillStyle = colours.band;
          pen.globalAlpha = one.proven ? 0.8 : 0.35;
          pen.fillRect(from, top + one.row * 18 + 1, Math.max(to - from, 2), 15);
          pen.globalAlpha = 1;
          text(one.what, from + 4, top + one.row * 18 + 12, colours.paper, to - from - 6);
        }
      },
      hit: (px, py) => data.faults.filter((one) => inside(one, px, Math.floor(py / 18))).map(fault).join('\n\n'),
    };
  };

  // The link faults of each pair of hosts, in one or both directions.
  const pairs = new Map();
  for (const one of data.faults) {
    for (const [from, to] of one.links) {
      const back = from.localeCompare(to, undefined, { numeric: true }) > 0;
      const name = back ? `${to} – ${from}` : `${from} – ${to}`;
      if (!pairs.has(name)) pairs.set(name, []);
      pairs.get(name).push({ one, back });
    }
  }
  const links = [...pairs].sort(([a], [b]) => a.localeCompare(b, undefined, { numeric: true }));
  const LINKS = 36;
  if (links.length > LINKS) data.left_out.push(`${links.splice(LINKS).length} pairs of hosts whose links were harmed`);
  const linkTrack = () => ({
    name: 'links harmed', height: links.length * 11, labels: links.map(([name]) => name), step: 11,
    draw(top) {
      links.forEach(([, harmed], row) => {
        for (const { one, back } of harmed) {
          const [from, to] = [Math.max(x(one.from), left), Math.min(x(one.to ?? data.end), width)];
          if (to < left || from > width) continue;
          pen.fillStyle = colours.band;
          pen.globalAlpha = one.kind === 'partition' ? 0.85 : 0.45;
          pen.fillRect(from, top + row * 11 + (back ? 5 : 1), Math.max(to - from, 1), 4);
          pen.globalAlpha = 1;
        }
      });
    },
    hit(px, py) {
      const [name, harmed] = links[Math.floor(py / 11)] ?? ['', []];
      const at = atX(px);
      const here = harmed.filter(({ one }) => one.from <= at && (one.to ?? data.end) >= at);
      const [a, b] = name.split(' – ');
      return here.map(({ one, back }) => `${back ? `${b} → ${a}` : `${a} → ${b}`}: ${one.what}`).join('\n');
    },
  });

  const roleTrack = () => {
    const nodes = Object.entries(data.roles);
    return {
      name: 'who believes it leads', height: nodes.length * 18, labels: nodes.map(([node]) => node),
      draw(top) {
        nodes.forEach(([, spans], row) => {
          for (const one of spans) {
            if (one.to < view.from || one.from > view.to) continue;
            const [from, to] = [Math.max(x(one.from), left), Math.min(x(one.to), width)];
            pen.fillStyle = one.leads ? colours.lead : colours.line;
            const [high, low] = one.leads ? [2, 14] : [7, 3];
            pen.fillRect(from, top + row * 18 + high, Math.max(to - from, 1), low);
            if (one.leads) text(one.role, from + 4, top + row * 18 + 13, colours.paper, to - from - 6);
          }
        });
      },
      hit(px, py) {
        const [node, spans] = nodes[Math.floor(py / 18)] ?? ['', []];
        const at = atX(px);
        const one = spans.findLast((some) => some.from <= at && some.to >= at);
        return one ? `${node}: ${one.role}${one.leads ? ', believes it leads' : ''}\n${time(one.from)} to ${time(one.to)}` : '';
      },
    };
  };

  const operationTrack = () => {
    const lane = Math.max(3, Math.min(20, Math.floor(560 / data.lanes.length)));
    const rect = (i, top) => {
      const from = x(ops.began[i]);
      const to = ops.took[i] < 0 ? width : x(ops.began[i] + ops.took[i]);
      return [from, top + ops.lane[i] * lane, Math.max(to - from, 1.2), lane - 1];
    };
    const shape = (i, top) => {
      const [px, py, wide, high] = rect(i, top);
      if (px + wide < left || px > width) return;
      const colour = colours[OUTCOMES[ops.outcome[i]]];
      pen.fillStyle = pen.strokeStyle = colour;
      // Ok is full, failed is hollow, unknown is half: readable without colours.
      if (ops.outcome[i] === 0 || wide < 4 || high < 5) pen.fillRect(px, py, wide, high);
      else {
        if (ops.outcome[i] === 2) pen.fillRect(px, py + high / 2, wide, high / 2);
        pen.strokeRect(px + 0.5, py + 0.5, wide - 1, high - 1);
      }
      if (wide > 34 && high > 10) {
        const start = Math.max(px, left) + 3;
        text(ops.words[i], start, py + high - 5, ops.outcome[i] === 0 ? colours.paper : colours.ink, px + wide - start - 3);
      }
    };
    const marked = (i, top, colour) => {
      const [px, py, wide, high] = rect(i, top);
      if (px + wide < left || px > width) return;
      pen.strokeStyle = colour;
      pen.lineWidth = 2.5;
      pen.strokeRect(px - 1.5, py - 1, wide + 3, high + 2);
      pen.lineWidth = 1;
    };
    const first = () => place(ops.began, view.from - longest);
    return {
      name: 'operations', height: lane * data.lanes.length, labels: data.lanes, step: lane,
      draw(top) {
        for (const [row, at, ...counts] of data.counted?.cells ?? []) {
          const from = at * data.counted.width;
          if (from + data.counted.width < view.from || from > view.to) continue;
          const all = counts[0] + counts[1] + counts[2];
          const [px, wide] = [x(from), Math.max(x(from + data.counted.width) - x(from), 1)];
          let py = top + row * lane;
          counts.forEach((count, outcome) => {
            const high = ((lane - 1) * count) / all;
            pen.fillStyle = colours[OUTCOMES[outcome]];
            pen.globalAlpha = 0.55;
            pen.fillRect(px, py, wide, high);
            py += high;
          });
          pen.globalAlpha = 1;
        }
        const last = place(ops.began, view.to);
        // Draw only one operation of each outcome per pixel.
        const seen = new Set();
        const scale = (width - left) / (view.to - view.from);
        for (let i = first(); i < last; i += 1) {
          const small = ops.took[i] >= 0 && ops.took[i] * scale < 1;
          const key = small ? (Math.floor(x(ops.began[i])) * 512 + ops.lane[i]) * 3 + ops.outcome[i] : -1;
          if (key >= 0 && seen.has(key)) continue;
          seen.add(key);
          shape(i, top);
        }
        for (const i of core) marked(i, top, colours.bad);
        for (const i of view.marked) marked(i, top, colours.lead);
      },
      find(px, py) {
        const [row, at] = [Math.floor(py / lane), atX(px)];
        const near = ((view.to - view.from) / (width - left)) * 3;
        let best = -1;
        for (let i = first(); i < ops.began.length && ops.began[i] <= at + near; i += 1) {
          const end = ops.took[i] < 0 ? Infinity : ops.began[i] + ops.took[i];
          if (ops.lane[i] === row && end >= at - near) best = i;
        }
        return best;
      },
      hit(px, py) {
        const found = this.find(px, py);
        if (found >= 0) return operation(found);
        const row = Math.floor(py / lane);
        const at = Math.floor(atX(px) / (data.counted?.width ?? 1));
        const cell = data.counted?.cells.find((one) => one[0] === row && one[1] === at);
        return cell ? `${data.lanes[row]}: ${cell[2]} ok, ${cell[3]} failed, ${cell[4]} unknown\nwithin ${span(data.counted.width)}` : '';
      },
    };
  };

  // A curve over spans of time; `log`: on a logarithmic scale.
  const plot = (name, unit, curves, log, height = 84, points) => {
    const most = curves.reduce((all, curve) => curve.values.reduce((max, value) => Math.max(max, value), all), 1);
    const least = log ? Math.max(1, curves.reduce((all, curve) => curve.values.reduce((min, value) => (value > 0 ? Math.min(min, value) : min), all), most)) : 0;
    const y = (value, top) => {
      const share = log ? Math.log(Math.max(value, least) / least) / Math.log(Math.max(most / least, 2)) : value / most;
      return top + height - 4 - share * (height - 16);
    };
    const { width: step } = data.rates;
    return {
      name, height, note: `to ${unit(most)}`,
      draw(top) {
        for (const { values, colour, dash, wide } of curves) {
          pen.strokeStyle = colours[colour];
          pen.lineWidth = wide ?? 1.5;
          pen.setLineDash(dash ?? []);
          pen.beginPath();
          let on = false;
          const last = Math.min(values.length, Math.ceil(view.to / step) + 1);
          for (let i = Math.max(0, Math.floor(view.from / step) - 1); i < last; i += 1) {
            if (values[i] < 0) { on = false; continue; }
            const [from, to, py] = [x(i * step), x((i + 1) * step), y(values[i], top)];
            if (on) pen.lineTo(from, py); else pen.moveTo(from, py);
            pen.lineTo(to, py);
            on = true;
          }
          pen.stroke();
        }
        pen.setLineDash([]);
        pen.lineWidth = 1;
        points?.((value) => y(Math.min(value, most), top));
      },
      hit(px) {
        const i = Math.floor(atX(px) / step);
        const lines = curves.filter(({ values }) => values[i] >= 0).map(({ label, values }) => `${label}: ${unit(values[i])}`);
        return lines.length ? `${time(i * step)}, within ${span(step)}\n${lines.join('\n')}` : '';
      },
    };
  };

  // Event rates per node.
  const countTrack = (name, { width: step, nodes: counted }, words) => {
    const nodes = Object.entries(counted);
    const most = nodes.reduce((all, [, counts]) => counts.reduce((max, count) => Math.max(max, count), all), 1);
    return {
      name, height: nodes.length * 16, labels: nodes.map(([node]) => node), step: 16,
      draw(top) {
        pen.fillStyle = colours.ok;
        nodes.forEach(([, counts], row) => counts.forEach((count, i) => {
          const from = x(i * step);
          if (!count || from > width) return;
          const high = Math.max(2, 14 * Math.sqrt(count / most));
          pen.fillRect(from, top + row * 16 + 15 - high, Math.max(x((i + 1) * step) - from, 1), high);
        }));
      },
      hit(px, py) {
        const [node, counts] = nodes[Math.floor(py / 16)] ?? ['', []];
        const i = Math.floor(atX(px) / step);
        return counts[i] === undefined ? '' : `${node} ${words(counts[i])}\nwithin ${span(step)} from ${time(i * step)}`;
      },
    };
  };

  const clockTrack = () => {
    const clocks = Object.entries(data.clocks);
    const most = clocks.reduce((all, [, points]) => points.reduce((max, [, ms]) => Math.max(max, Math.abs(ms)), all), 1);
    const height = 70;
    return {
      name: 'clocks ahead', height, note: `±${most.toFixed(most < 10 ? 1 : 0)} ms`,
      draw(top) {
        const y = (ms) => top + height / 2 - (ms / most) * (height / 2 - 8);
        pen.fillStyle = colours.line;
        pen.fillRect(left, y(0), width - left, 1);
        pen.strokeStyle = colours.lead;
        for (const [name, points] of clocks) {
          pen.beginPath();
          // A measurement is assumed to hold from the time it was taken.
          points.forEach(([at, ms], i) => { if (i) pen.lineTo(x(at), y(points[i - 1][1])); else pen.moveTo(x(at), y(ms)); pen.lineTo(x(at), y(ms)); });
          pen.stroke();
          const [at, ms] = points.find((point) => point[1] !== 0) ?? points[0];
          text(name, x(at) + 4, y(ms) + (ms < 0 ? -3 : 11), colours.ink);
          for (const [when, value] of points) { pen.fillStyle = colours.lead; pen.fillRect(x(when) - 2, y(value) - 2, 4, 4); }
        }
      },
      hit(px) {
        const near = (view.to - view.from) / 60;
        const found = clocks.flatMap(([name, points]) => points.filter(([at]) => Math.abs(at - atX(px)) < near).map(([at, ms]) => `${name}: ${ms.toFixed(3)} ms ahead at ${time(at)}`));
        return found.slice(0, 8).join('\n');
      },
    };
  };

  const factTrack = () => ({
    name: 'nodes stated', height: 16,
    draw(top) {
      pen.fillStyle = colours.ink;
      for (const [at] of data.facts) if (at >= view.from && at <= view.to) pen.fillRect(x(at), top + 3, 2, 10);
    },
    hit(px) {
      const near = ((view.to - view.from) / (width - left)) * 4;
      return data.facts.filter(([at]) => Math.abs(at - atX(px)) < near).slice(0, 8).map(([at, words]) => `${time(at)} ${words}`).join('\n');
    },
  });

  // Individual operations, if there are few enough.
  const waits = (y) => {
    const [first, last] = [place(ops.began, view.from - longest), place(ops.began, view.to)];
    if (last - first > 8000) return;
    pen.globalAlpha = 0.45;
    for (let i = first; i < last; i += 1) {
      if (ops.took[i] < 0) continue;
      pen.fillStyle = colours[OUTCOMES[ops.outcome[i]]];
      pen.fillRect(x(ops.began[i] + ops.took[i]) - 1, y(ops.took[i]) - 1, 2, 2);
    }
    pen.globalAlpha = 1;
  };

  const makeTracks = () => {
    const { outcomes, latencies } = data.rates;
    const perSecond = (count) => (data.timed ? `${Math.round((count * 1e6) / data.rates.width)}/s` : `${count}`);
    const curve = (label, values, colour, dash, wide) => ({ label, values, colour, dash, wide });
    tracks = [
      data.faults.length && faultTrack(),
      links.length && linkTrack(),
      Object.keys(data.roles).length && roleTrack(),
      data.facts.length && factTrack(),
      operationTrack(),
      plot('throughput', perSecond, [curve('ok', outcomes[0], 'ok'), curve('failed', outcomes[1], 'fail', [6, 3]), curve('unknown', outcomes[2], 'info', [2, 2])]),
      data.timed && plot('latency', span, [
        curve('longest', latencies[4], 'fail', [1, 3], 1), curve('99.9 %', latencies[3], 'info', [2, 2]), curve('99 %', latencies[2], 'info', [6, 3]),
        curve('90 %', latencies[1], 'ok', [6, 3]), curve('median', latencies[0], 'ok', [], 2)], true, 100, waits),
      Object.keys(data.rates.nodes).length && countTrack('answers by', data.rates, (count) => `answered ${count} operations that succeeded`),
      data.syncs && countTrack('disk syncs', data.syncs, (count) => `made its disk sync ${count} times`),
      Object.keys(data.clocks).length && clockTrack(),
    ].filter(Boolean);
    let top = 30;
    for (const track of tracks) {
      // Named rows go below the track's label.
      if (track.labels) top += 15;
      track.top = top + 4;
      top += track.height + 14;
    }
    return top;
  };

  const axis = (bottom) => {
    const room = (view.to - view.from) / Math.max(2, (width - left) / 110);
    const decade = 10 ** Math.floor(Math.log10(Math.max(room, 1)));
    const step = [1, 2, 5, 10].map((factor) => factor * decade).find((one) => one >= room) ?? decade * 10;
    const digits = Math.max(0, Math.min(6, 6 - Math.floor(Math.log10(step))));
    for (let at = Math.ceil(view.from / step) * step; at <= view.to; at += step) {
      pen.fillStyle = colours.line;
      pen.fillRect(x(at), 18, 1, bottom);
      text(time(at, digits), x(at) + 3, 13, colours.soft);
    }
  };

  let height = 0;
  const draw = () => {
    pen.clearRect(0, 0, width, height);
    pen.font = '11px system-ui, sans-serif';
    axis(height);
    // Faults are drawn in the background.
    pen.globalAlpha = 0.08;
    pen.fillStyle = colours.band;
    for (const { from, to } of data.faults) pen.fillRect(Math.max(x(from), left), 18, Math.max(Math.min(x(to ?? data.end), width) - Math.max(x(from), left), 0), height);
    pen.globalAlpha = 1;
    data.phases.forEach(([at, phase], i) => {
      if (at < view.from || at > view.to) return;
      pen.fillStyle = colours.soft;
      pen.fillRect(x(at), 18, 1, height);
      const next = data.phases[i + 1];
      text(phase, x(at) + 3, 26, colours.soft, next ? x(next[0]) - x(at) : width - x(at));
    });
    pen.save();
    pen.beginPath();
    pen.rect(left, 18, width - left, height);
    pen.clip();
    for (const track of tracks) track.draw(track.top);
    const one = data.anomalies[view.anomaly];
    if (one) {
      pen.strokeStyle = colours.bad;
      pen.setLineDash([4, 3]);
      pen.strokeRect(x(one.from) - 3, 20, x(one.to) - x(one.from) + 6, height - 24);
      pen.setLineDash([]);
    }
    pen.restore();
    pen.fillStyle = colours.paper;
    pen.fillRect(0, 0, left, height);
    for (const track of tracks) {
      const step = track.step ?? 18;
      pen.fillStyle = colours.line;
      pen.fillRect(0, track.top - (track.labels ? 22 : 7), width, 1);
      if (track.labels) {
        text(track.name, 6, track.top - 6, colours.soft);
        if (step >= 9) track.labels.forEach((label, row) => text(label, 12, track.top + row * step + Math.min(13, step - 2), colours.ink, left - 16));
      } else {
        text(track.name, 6, track.top + 12, colours.ink, left - 10);
        if (track.note) text(track.note, 6, track.top + 27, colours.soft, left - 10);
      }
    }
  };

  let asked = false;
  const redraw = () => {
    if (asked) return;
    asked = true;
    requestAnimationFrame(() => { asked = false; draw(); });
  };

  const resize = () => {
    const style = getComputedStyle(document.documentElement);
    for (const name of ['ink', 'soft', 'paper', 'line', 'ok', 'fail', 'info', 'bad', 'lead', 'band']) colours[name] = style.getPropertyValue(`--${name}`).trim();
    width = Math.max(canvas.clientWidth, 240);
    left = gutter();
    height = makeTracks();
    const ratio = Math.min(window.devicePixelRatio || 1, 3);
    canvas.style.height = `${height}px`;
    [canvas.width, canvas.height] = [width * ratio, height * ratio];
    pen.setTransform(ratio, 0, 0, ratio, 0, 0);
    draw();
  };

  // ---- navigation ----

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
    if (!count) { told.textContent = 'There is no anomaly.'; return; }
    view.anomaly = (Math.max(view.anomaly, step < 0 ? 0 : -1) + step + count) % count;
    const one = data.anomalies[view.anomaly];
    goTo(one.from, one.to);
    told.textContent = `${view.anomaly + 1} of ${count}, ${time(one.from)}: ${one.what}`;
  };

  const search = (words) => {
    view.query = words;
    const parts = words.toLowerCase().split(/\s+/).filter(Boolean);
    const fits = (i) => { const line = `p${ops.process[i]} ${ops.words[i]}`.toLowerCase(); return parts.every((part) => line.includes(part)); };
    view.found = parts.length ? ops.words.map((_, i) => i).filter(fits) : [];
    view.marked = new Set(view.found.slice(0, 2000));
    view.at = -1;
    const apart = data.counted ? ` of the ${ops.words.length} that are drawn one by one` : '';
    count.textContent = parts.length ? `${view.found.length} found${apart}` : '';
    redraw();
  };
  const hit = (step) => {
    if (!view.found.length) return;
    view.at = (Math.max(view.at, step < 0 ? 0 : -1) + step + view.found.length) % view.found.length;
    const i = view.found[view.at];
    const half = Math.max((view.to - view.from) / 2, 1);
    const near = Math.min(half, Math.max(ops.took[i] * 10, data.timed ? 20000 : 20000));
    show(ops.began[i] - near, ops.began[i] + near);
    count.textContent = `${view.at + 1} of ${view.found.length}`;
    told.textContent = operation(i);
  };

  // ---- tools ----

  const tools = document.getElementById('tools');
  const button = (label, title, act) => {
    const made = document.createElement('button');
    Object.assign(made, { type: 'button', textContent: label, title });
    made.addEventListener('click', act);
    tools.append(made);
  };
  button('−', 'Zoom out (-)', () => zoom(2));
  button('+', 'Zoom in (+)', () => zoom(0.5));
  button('All', 'The whole run (0)', () => show(0, data.end));
  button('◀', 'Earlier (←)', () => pan(-0.5));
  button('▶', 'Later (→)', () => pan(0.5));
  if (data.anomalies.length) button(`Next anomaly (${data.anomalies.length})`, 'Next anomaly (n), the one before (p)', () => anomaly(1));
  const box = document.createElement('input');
  Object.assign(box, { type: 'search', placeholder: 'Search: write x, p7, timeout', title: 'Search operations (/); Enter goes to the next' });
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
  const fingers = new Map();
  const where = (event) => { const box = canvas.getBoundingClientRect(); return [event.clientX - box.left, event.clientY - box.top]; };
  const under = (px, py) => tracks.find((track) => py >= track.top && py < track.top + track.height && px >= left);
  canvas.addEventListener('pointerdown', (event) => {
    canvas.setPointerCapture(event.pointerId);
    fingers.set(event.pointerId, event.clientX);
    hint.hidden = true;
  });
  canvas.addEventListener('pointermove', (event) => {
    const before = fingers.get(event.pointerId);
    if (before === undefined) { explain(event); return; }
    const others = [...fingers].filter(([id]) => id !== event.pointerId).map(([, px]) => px);
    if (others.length) {
      const [was, is] = [Math.abs(before - others[0]), Math.abs(event.clientX - others[0])];
      if (was > 10 && is > 10) zoom(was / is, atX(where(event)[0]));
    } else pan((before - event.clientX) / (width - left));
    fingers.set(event.pointerId, event.clientX);
  });
  for (const name of ['pointerup', 'pointercancel']) canvas.addEventListener(name, (event) => fingers.delete(event.pointerId));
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
    if (track) told.textContent = track.hit(px, py - track.top);
  });
  const explain = (event) => {
    const [px, py] = where(event);
    const track = under(px, py);
    const words = track ? track.hit(px, py - track.top) : '';
    hint.hidden = !words;
    hint.textContent = words;
    hint.style.left = `${Math.min(px + 14, Math.max(0, width - hint.offsetWidth - 4))}px`;
    hint.style.top = `${py + 16}px`;
  };

  const legend = [['ok', 'it happened', 'ok', 'ok'], ['fail', 'it did not happen', 'transparent', 'fail'], ['info', 'nobody knows', 'half', 'info'], ['bad', 'shows what is wrong', 'transparent', 'bad']];
  for (const [, words, fill, edge] of legend) {
    const mark = document.createElement('b');
    mark.style.borderColor = `var(--${edge})`;
    mark.style.background = fill === 'half' ? `linear-gradient(transparent 50%, var(--${edge}) 50%)` : fill === 'transparent' ? fill : `var(--${fill})`;
    document.getElementById('legend').append(mark, words);
  }
  const notes = ['Bands are faults. Drag or ← → to move, Ctrl and wheel or + − to zoom, n for the next anomaly, / to search.'];
  if (data.counted) notes.push(`${ops.words.length} of ${ops.total} operations are drawn one by one, all from ${time(ops.whole[0])} to ${time(Math.min(ops.whole[1], data.end))}; the others are counted by ${span(data.counted.width)}, in paler colours.`);
  if (!data.timed) notes.push('The history has no usable times: places in its order stand for them.');
  for (const one of data.left_out) notes.push(`Not shown: ${one}.`);
  document.getElementById('legend').append(document.createElement('br'), notes.join(' '));

  addEventListener('resize', resize);
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', resize);
  addEventListener('beforeprint', () => { document.documentElement.classList.add('print'); resize(); });
  addEventListener('afterprint', () => { document.documentElement.classList.remove('print'); resize(); });
  resize();
}
