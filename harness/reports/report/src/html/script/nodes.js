// The track with a lane of events for each host.

const nodeTrack = () => {
  const LANE = 24;
  const { columns, hosts, lastEventAt } = eventList;
  // Each kind has its own height in a lane, so that it is distinct without colours.
  const marks = {
    logs: { colour: 'ink', top: 2, height: 6 },
    messages: { colour: 'link', top: 9, height: 6 },
    disk: { colour: 'info', top: 16, height: 6 },
    processes: { colour: 'bad', top: 1, height: 22 },
  };
  const markOf = (index) => marks[columns.kinds[columns.kind[index]]];
  const active = new Set(columns.host.filter((_, index) => markOf(index) && columns.time[index] >= 0));
  const lanes = hosts.filter(([host]) => active.has(host));
  const laneOf = new Map(lanes.map(([host], lane) => [host, lane]));
  const present = new Set(columns.kind.map((kind) => columns.kinds[kind]));
  const nearest = (px, py) => {
    let best = -1;
    for (let index = lastEventAt(atX(px - 4)); index <= lastEventAt(atX(px + 4)); index += 1) {
      const distance = Math.abs(x(columns.time[index]) - px);
      const isHere = markOf(index) && laneOf.get(columns.host[index]) === Math.floor(py / LANE) && distance <= 4;
      if (isHere && (best < 0 || distance < Math.abs(x(columns.time[best]) - px))) best = index;
    }
    return best;
  };
  return lanes.length && {
    name: 'Hosts', height: lanes.length * LANE, labels: lanes.map(([, name]) => name), step: LANE,
    legend: Object.entries(marks).filter(([label]) => present.has(label)).map(([label, { colour }]) => ({ label, colour, shape: 'dot' })),
    draw(top) {
      // Draw only one event of each kind per pixel.
      const seen = new Set();
      for (let index = lastEventAt(view.from), last = lastEventAt(view.to); index <= last; index += 1) {
        const [mark, lane, px] = [markOf(index), laneOf.get(columns.host[index]), Math.round(x(columns.time[index]))];
        const key = (px * lanes.length + lane) * columns.kinds.length + columns.kind[index];
        const isRelated = eventList.isRelated(index);
        if (!mark || lane === undefined || (seen.has(key) && !isRelated)) continue;
        seen.add(key);
        context.fillStyle = colours[isRelated ? 'lead' : mark.colour];
        context.fillRect(px - (isRelated ? 2 : 0), top + lane * LANE + mark.top, isRelated ? 5 : 1.5, mark.height);
      }
    },
    hit(px, py) {
      const index = nearest(px, py);
      return index < 0 ? '' : `${time(columns.time[index], 6)} ${columns.line[index]}`;
    },
    select(px, py) {
      const index = nearest(px, py);
      eventList.moveCursor(index < 0 ? lastEventAt(atX(px)) : index);
    },
  };
};
