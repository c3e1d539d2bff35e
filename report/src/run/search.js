// Search over the operations and logs of the page, and over the operations of the timeline. Matches are in page order.
(() => {
  const form = element(document, ".search", HTMLElement), section = element(document, "#timeline", HTMLElement);
  const input = element(form, "input", HTMLInputElement), status = element(form, ".count", HTMLElement);
  const buttons = form.querySelectorAll("button");
  const PARTS = "#anomaly :is(.because, li, tbody tr, .card, .drawing g.op, .ring .transaction), #levels tbody tr, "
    + "#shrunk li, :is(#availability, #faults, #network) tbody tr, .merged p";
  /** @type {[Element, string][] | null} */
  let parts = null;
  /** @type {(Element | number)[]} A number is an operation of the timeline. */
  let matches = [];
  let current = -1, waiting = 0;
  form.hidden = false;

  function find() {
    const query = input.value.trim();
    if (!parts) parts = [...document.querySelectorAll(PARTS)].map((part) => [part, part.textContent]);
    document.querySelectorAll(".match").forEach((part) => part.classList.remove("match", "current"));
    matches = [];
    current = -1;
    if (query) {
      const wanted = searchPattern(query), inPage = parts.filter(([, text]) => wanted.test(text)).map(([part]) => part);
      inPage.forEach((part) => part.classList.add("match"));
      /** @param {Element} part */
      const isBefore = (part) => part.compareDocumentPosition(section) & Node.DOCUMENT_POSITION_FOLLOWING;
      matches = [...inPage.filter(isBefore), ...board?.find(wanted) ?? [], ...inPage.filter((part) => !isBefore(part))];
    } else board?.find(null);
    buttons.forEach((button) => { button.disabled = !matches.length; });
    report();
  }

  function report() {
    const { counted, undrawn } = run.shown, hidden = counted.reduce((sum, n) => sum + n, undrawn);
    status.textContent = !input.value.trim() ? "" : matches.length
      ? (current < 0 ? "" : count(current + 1) + " of ") + count(matches.length)
      : hidden ? `none; ${count(hidden)} operations are not listed here` : "none";
  }

  /** @param {number} by */
  function step(by) {
    if (!matches.length) return;
    document.querySelectorAll(".match.current").forEach((part) => part.classList.remove("current"));
    current = current < 0 && by < 0 ? matches.length - 1 : (current + by + matches.length) % matches.length;
    const match = matches[current];
    if (typeof match === "number") board?.show(match);
    else {
      match.classList.add("current");
      if (match.hasAttribute("data-at")) cursor.move(Number(match.getAttribute("data-at")));
      reveal(match);
    }
    report();
  }

  input.addEventListener("input", () => {
    clearTimeout(waiting);
    waiting = setTimeout(find, 150);
  });
  form.addEventListener("submit", (event) => event.preventDefault());
  input.addEventListener("keydown", (event) => {
    if (event.key === "Escape") { input.value = ""; find(); input.blur(); }
    if (event.key !== "Enter") return;
    event.preventDefault();
    clearTimeout(waiting);
    if (!matches.length || current < 0) find();
    step(event.shiftKey ? -1 : 1);
  });
  buttons.forEach((button) => button.addEventListener("click", () => step(Number(button.dataset.step))));
  document.addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.ctrlKey || event.metaKey || targetOf(event).closest("input, select")) return;
    event.preventDefault();
    input.focus();
    input.select();
  });
})();
