// Filters the merged logs by text and node, and scrolls them to the cursor. Faults and anomalies always stay, as landmarks.
(() => {
  const form = document.querySelector("#logs form");
  if (!form) return;
  const list = element(document, "#logs .merged", HTMLElement), status = element(form, "output", HTMLOutputElement);
  const text = element(form, "[name=text]", HTMLInputElement), node = element(form, "[name=node]", HTMLSelectElement);
  const routine = element(form, "[name=routine]", HTMLInputElement);
  const rows = elements(list, "p", HTMLElement).map((row) => (
    { row, owner: element(row, "b", HTMLElement).textContent, words: row.textContent.toLowerCase() }));
  let shown = rows.map(({ row }) => row), current = shown.at(0);

  function filter() {
    const query = text.value.trim().toLowerCase();
    let found = 0;
    for (const { row, owner, words } of rows) {
      const isWanted = (!node.value || owner === node.value) && (routine.checked || row.dataset.is !== "routine");
      const matches = isWanted && words.includes(query);
      found += Number(matches);
      row.hidden = !matches && owner !== "";
    }
    status.value = `${count(found)} of ${count(rows.length)} lines`;
    shown = rows.map(({ row }) => row).filter((row) => !row.hidden);
  }

  // Causes come first, so most of the view shows earlier lines.
  function follow() {
    current?.classList.remove("here");
    current = shown[lastWhere(shown, (row) => Number(row.dataset.at) <= cursor.time)];
    current?.classList.add("here");
    list.scrollTop = current ? current.offsetTop + current.offsetHeight - list.clientHeight * 0.85 : 0;
  }

  form.addEventListener("input", () => {
    filter();
    follow();
  });
  form.addEventListener("submit", (event) => event.preventDefault());
  // A click on the time of a match shows the lines around it.
  list.addEventListener("click", (event) => {
    const target = targetOf(event);
    if (!target.matches("time")) return;
    text.value = node.value = "";
    filter();
    cursor.move(Number(target.parentElement?.dataset.at));
  });
  cursor.followers.push(follow);
  filter();
})();
