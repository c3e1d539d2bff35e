// Filters the merged logs by text and node. Faults and anomalies always stay, as landmarks.
(() => {
  const form = document.querySelector("#logs form"), list = document.querySelector("#logs .merged");
  if (!form) return;
  const { text, node, routine, status } = form.elements;
  // Every write causes these events, so they would bury the other lines.
  const isRoutine = (row) => row.dataset.is === "event" && /^(ack|sync)[ ,]/.test(row.lastChild.textContent);
  const rows = [...list.children].map((row) => (
    { row, owner: row.querySelector("b").textContent, words: row.textContent.toLowerCase() }));

  function filter() {
    const query = text.value.trim().toLowerCase();
    let found = 0;
    for (const { row, owner, words } of rows) {
      const isWanted = (!node.value || owner === node.value) && (routine.checked || !isRoutine(row));
      const matches = isWanted && words.includes(query);
      found += matches;
      row.hidden = !matches && owner !== "";
    }
    status.value = `${count(found)} of ${count(rows.length)} lines`;
  }

  // The cause comes before the anomaly, so most of the view shows earlier lines.
  function scrollTo(row) {
    if (row) list.scrollTop = row.offsetTop - list.clientHeight * 0.7;
  }

  function show(row) {
    form.reset();
    filter();
    scrollTo(row);
    form.parentElement.scrollIntoView({ behavior: "instant" });
    // A small window does not show the whole section.
    row.scrollIntoView({ behavior: "instant", block: "nearest" });
  }

  form.hidden = false;
  form.addEventListener("input", filter);
  form.addEventListener("submit", (event) => event.preventDefault());
  document.querySelectorAll("a.moment").forEach((link) => link.addEventListener("click", (event) => {
    event.preventDefault();
    history.pushState(null, "", link.hash);
    show(document.querySelector(link.hash));
  }));
  // A click on the time of a match shows the lines around it.
  list.addEventListener("click", ({ target }) => { if (target.matches("time")) show(target.parentElement); });
  filter();
  scrollTo(list.querySelector("[id]"));
})();
