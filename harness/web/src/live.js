// Updates the status table of a running test, and opens its report when it ends.
const seen = document.getElementById('seen');
const source = new EventSource(`/events/${seen.dataset.run}`);
source.onmessage = (event) => {
  const status = JSON.parse(event.data);
  if (status.over) {
    source.close();
    location = `/runs/${seen.dataset.run}/report.html`;
    return;
  }
  seen.replaceChildren(...Object.entries(status).map(([name, value]) => {
    const row = seen.insertRow();
    const head = document.createElement('th');
    head.textContent = name;
    row.append(head);
    row.insertCell().textContent = value;
    return row;
  }));
};
