// Follows the cluster, and shows the values under the pointer. The pages also work without this.
const sections = document.getElementById("sections");
const notice = document.getElementById("notice");
const LOST = "The console does not answer, or your log-in has ended. What you see may be out of date.";

// Somebody is answering a question, selecting text or reading a chart there.
const isInUse = (section) => {
  const selection = getSelection();
  const isSelected = !selection.isCollapsed && section.contains(selection.anchorNode);
  return isSelected || section.querySelector(":popover-open, svg:hover");
};

// The focus and the scrolling stay where they are.
const replace = (old, fresh) => {
  const stops = (section) => [...section.querySelectorAll("a, button, .wide")];
  const focused = stops(old).indexOf(document.activeElement);
  const label = document.activeElement.textContent;
  const left = old.querySelector(".wide")?.scrollLeft;
  old.replaceWith(fresh);
  fresh.querySelector(".wide")?.scrollTo(left, 0);
  const stop = stops(fresh)[focused];
  // Another button may have taken its place.
  if (stop?.tagName !== "BUTTON" || stop.textContent === label) stop?.focus({ preventScroll: true });
};

if (sections.dataset.live) {
  const events = new EventSource(sections.dataset.live);
  addEventListener("pagehide", () => events.close());
  events.onerror = () => Object.assign(notice, { textContent: LOST, className: "bad" });
  events.onmessage = (event) => {
    if (notice.textContent === LOST) notice.textContent = "";
    const fresh = [...new DOMParser().parseFromString(event.data, "text/html").body.children];
    [...sections.children].forEach((old, index) => {
      if (!old.isEqualNode(fresh[index]) && !isInUse(old)) replace(old, fresh[index]);
    });
  };
}

// Loading the page again must not repeat a button.
history.replaceState(null, "", location.href);

const point = (chart, place) => {
  const samples = JSON.parse(chart.dataset.samples);
  if (!samples.length) return;
  const distance = (sample) => Math.abs(sample[0] - (place ?? 1));
  const [at, start, values] = samples.reduce((best, it) => (distance(it) < distance(best) ? it : best));
  chart.querySelector(".pointer").setAttribute("d", place === null ? "" : `M${at * 1000} 0V100`);
  chart.querySelector("time").textContent = place === null ? "" : new Date(start * 1000).toLocaleString();
  chart.querySelectorAll(".legend b").forEach((shown, line) => (shown.textContent = values[line]));
};

let place = null;
sections.addEventListener("pointermove", ({ target, clientX }) => {
  const box = target.closest(".chart svg")?.getBoundingClientRect();
  const before = place;
  place = box ? (clientX - box.left) / box.width : null;
  if (place !== before) sections.querySelectorAll(".chart").forEach((chart) => point(chart, place));
  const node = target.closest("[data-node]")?.dataset.node;
  sections.querySelectorAll("[data-node]").forEach((it) => it.classList.toggle("marked", it.dataset.node === node));
});
