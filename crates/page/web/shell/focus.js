// Takes the focus to details when they open, and back to what opened them.

/** @type {Element | null} */
let open = null;
/** @type {Element | null} */
let opener = null;

/** What was opened, until its answers have come. They move it. @type {HTMLElement | null} */
let settling = null;

/** Whoever scrolls meanwhile has taken over. */
export const leaveScrolling = () => {
  settling = null;
};

/** A head at the lower edge is in sight, but nothing of its content. @param {HTMLElement} target */
const reveal = (target) => {
  const head = target.querySelector(".detail-head, .card-head");
  const isLow = head && head.getBoundingClientRect().top > innerHeight / 2;
  (head ?? target).scrollIntoView({ block: isLow ? "start" : "nearest" });
};

/** @param {boolean} isLoading */
export const followDetails = (isLoading) => {
  const now = document.querySelector(".detail, .compared, .login input");
  if (now === open) {
    if (settling && !isLoading) reveal(settling);
    if (!isLoading) settling = null;
    return;
  }
  settling = null;
  if (now && document.activeElement !== document.body) opener = document.activeElement;
  open = now;
  // Details also come and go while somebody moves the time line.
  if (document.activeElement?.closest("header")) return;
  // A search may close them.
  if (!now && document.activeElement instanceof HTMLInputElement) return;
  const target = now ?? opener;
  if (!(target instanceof HTMLElement)) return;
  target.focus({ preventScroll: true });
  reveal(target);
  if (isLoading && now) settling = target;
};

/** @type {(event: KeyboardEvent) => void} */
export const closeOnEscape = ({ key }) => {
  const close = document.querySelector(".close");
  if (key === "Escape" && close instanceof HTMLElement) close.click();
};
