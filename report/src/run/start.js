// Draws everything, and again if the width or the colours change.
const board = document.querySelector("canvas.main") ? timeline(element(document, "#timeline", HTMLElement)) : null;
(() => {
  // Adds a hint to elements that are wider than the screen, since phones hide their scrollbars.
  function hints() {
    document.querySelectorAll(".wide, .levels").forEach((part) => {
      const isWide = part.scrollWidth > part.clientWidth + 20;
      const known = part.previousElementSibling?.classList.contains("swipe") ? part.previousElementSibling : null;
      if (isWide && !known) part.before(html("p", { class: "swipe" }, "Wider than the screen: scroll sideways ↔"));
      if (!isWide && known) known.remove();
    });
  }
  const drawCharts = () => elements(document, "[data-chart]", HTMLElement).forEach((chart) => charts[chart.dataset.chart ?? ""](chart));
  const drawAll = () => { board?.draw(); drawCharts(); hints(); };
  drawCharts();
  hints();
  cursor.followers.push(() => chartFollowers.forEach((follow) => follow()));
  unpackTrace().then((events) => {
    stepper(outline(buildSteps(events)));
    // Signals to tests that drawing is complete.
    document.documentElement.dataset.drawn = "yes";
  }).catch((error) => {
    element(document, "#steps", HTMLElement).prepend(html("p", { class: "note" }, `The steps of this run cannot be shown: ${error}`));
    throw error;
  });

  let width = document.documentElement.clientWidth, waiting = 0;
  window.addEventListener("resize", () => {
    // The height of a phone's window changes with its toolbars. Only the width matters.
    if (document.documentElement.clientWidth === width) return;
    width = document.documentElement.clientWidth;
    cancelAnimationFrame(waiting);
    waiting = requestAnimationFrame(drawAll);
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAll);
  matchMedia("print").addEventListener("change", drawAll);

  document.querySelectorAll("[data-copy]").forEach((button) => button.addEventListener("click", async () => {
    const code = element(button.parentElement ?? document, "code", HTMLElement);
    try {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "Copied";
    } catch {
      // Some browsers have no clipboard for local files: select the text instead.
      getSelection()?.selectAllChildren(code);
    }
  }));
})();
