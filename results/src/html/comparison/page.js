// Shows the `data-tip` of the element under the pointer.
const tip = document.querySelector(".tip");
function showTip(event) {
  const text = event.target.closest?.("[data-tip]")?.dataset.tip;
  tip.hidden = !text;
  if (!text) return;
  tip.textContent = text;
  tip.style.left = `${Math.max(0, Math.min(event.clientX + 12, innerWidth - tip.offsetWidth - 20))}px`;
  tip.style.top = `${Math.max(0, event.clientY - tip.offsetHeight - 12)}px`;
}
for (const name of ["pointermove", "pointerdown", "scroll"]) addEventListener(name, showTip);
document.body.dataset.drawn = "";
