// The space-time diagram: tooltips, links, and the initial scroll to the anomaly.
(() => {
  const diagram = document.querySelector(".diagram");
  if (!diagram) return;
  const frame = diagram.parentElement, tip = frame.querySelector(".tip");
  diagram.querySelectorAll(".spacetime title").forEach((title) => {
    // The browser's native tooltips appear late, and never on a phone.
    title.parentElement.dataset.tip = title.textContent;
    title.remove();
  });
  const show = (event) => {
    const part = event.target.closest("[data-tip]");
    tip.hidden = !part;
    if (!part) return;
    tip.textContent = part.dataset.tip;
    const box = frame.getBoundingClientRect(), x = event.clientX - box.left, y = event.clientY - box.top;
    const below = y + 18 + tip.offsetHeight < box.height;
    tip.style.left = `${Math.max(4, Math.min(x + 14, box.width - tip.offsetWidth - 6))}px`;
    tip.style.top = `${below ? y + 18 : Math.max(4, y - tip.offsetHeight - 12)}px`;
  };
  diagram.addEventListener("pointermove", show);
  diagram.addEventListener("click", show);
  diagram.addEventListener("pointerleave", () => { tip.hidden = true; });
  diagram.addEventListener("scroll", () => { tip.hidden = true; });

  // The anomaly is at the end of the diagram.
  diagram.scrollTop = diagram.scrollHeight;
  const anomaly = diagram.querySelector(".op.impossible, .pill.anomaly");
  if (anomaly) diagram.scrollLeft = anomaly.getBBox().x - diagram.clientWidth / 2;

  document.querySelectorAll('a[href^="#at-"]').forEach((link) => link.addEventListener("click", (event) => {
    const part = document.getElementById(link.getAttribute("href").slice(1));
    if (!part) return;
    event.preventDefault();
    reveal(part);
  }));
})();
