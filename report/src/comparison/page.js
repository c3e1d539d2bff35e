// Shows the `data-tip` of the element under the pointer.
const tip = /** @type {HTMLElement} */ (document.querySelector(".tip"));
/** @param {Event} event */
function showTip(event) {
  const text = event.target instanceof Element && event.target.closest("[data-tip]")?.getAttribute("data-tip");
  tip.hidden = !text;
  if (!text || !(event instanceof PointerEvent)) return;
  tip.textContent = text;
  tip.style.left = `${Math.max(0, Math.min(event.clientX + 12, innerWidth - tip.offsetWidth - 20))}px`;
  tip.style.top = `${Math.max(0, event.clientY - tip.offsetHeight - 12)}px`;
}
for (const name of ["pointermove", "pointerdown", "scroll"]) addEventListener(name, showTip);
document.body.dataset.drawn = "";
