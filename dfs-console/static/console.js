// Follows the cluster, and asks before a button changes it. The pages also work without this.
const sections = document.getElementById("sections");
const notice = document.getElementById("notice");
const LOST = "The console does not answer; what you see may be out of date.";

if (sections.dataset.live) {
  const events = new EventSource(sections.dataset.live);
  events.onerror = () => (notice.textContent = LOST);
  events.onmessage = (event) => {
    if (notice.textContent === LOST) notice.textContent = "";
    const fresh = [...new DOMParser().parseFromString(event.data, "text/html").body.children];
    [...sections.children].forEach((old, index) => {
      if (old.isEqualNode(fresh[index])) return;
      // The focus and the scrolling stay where they are.
      const { tagName, value } = old.contains(document.activeElement) ? document.activeElement : {};
      const left = old.querySelector(".wide")?.scrollLeft;
      old.replaceWith(fresh[index]);
      fresh[index].querySelector(".wide")?.scrollTo(left, 0);
      const stops = [...fresh[index].querySelectorAll("button, .wide")];
      stops.find((it) => it.tagName === tagName && it.value === value)?.focus({ preventScroll: true });
    });
  };
}

document.addEventListener("submit", (event) => {
  if (event.target.method === "post" && !confirm(`Run ${event.submitter.title}?`)) event.preventDefault();
});
