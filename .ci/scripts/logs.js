// Appended to a report by .ci/scripts/browser. Uses its logs as a reader does; a failed check is an error on the console.
(() => {
  const check = (holds, what) => { if (!holds) throw new Error("logs: " + what); };
  const form = document.querySelector("#logs form"), list = document.querySelector(".merged"), all = [...list.children];
  const shown = () => all.filter((row) => row.offsetParent && row.dataset.is === "log");
  const cell = (row, name) => row.querySelector(name).textContent;
  const enter = (name, value) => {
    form.elements[name].value = value;
    form.elements[name].dispatchEvent(new Event("input", { bubbles: true }));
  };
  const lines = shown(), last = lines.at(-1);
  check(form.offsetParent && lines.length, "nothing is shown");
  check(!list.querySelector("span *"), "text became markup");
  check(all.every((row, i) => !i || Number(cell(all[i - 1], "time")) <= Number(cell(row, "time"))), "not in order of time");

  enter("node", cell(last, "b"));
  check(shown().includes(last) && shown().every((row) => cell(row, "b") === cell(last, "b")), "the node filter is wrong");
  enter("text", cell(last, "span").toUpperCase());
  check(shown().includes(last), "the search misses a line");
  last.querySelector("time").click();
  check(shown().length === lines.length, "a click on a time does not show the context");

  for (const link of document.querySelectorAll("a.moment")) {
    enter("text", "no line has (this");
    check(!shown().length, "the search hides nothing");
    link.click();
    const row = document.querySelector(link.hash), { left, top } = row.getBoundingClientRect();
    check(shown().length === lines.length && row.contains(document.elementFromPoint(left + 3, top + 3)), "the moment is not in view");
  }
})();
