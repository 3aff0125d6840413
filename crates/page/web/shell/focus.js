// Takes the focus to details when they open, and back to what opened them.

/** @type {Element | null} */
let open = null;
/** @type {Element | null} */
let opener = null;

export const followDetails = () => {
  const now = document.querySelector(".detail, .compared, .login input");
  if (now === open) return;
  if (now && document.activeElement !== document.body) opener = document.activeElement;
  open = now;
  // Details also come and go while somebody moves the time line.
  if (document.activeElement?.closest("header")) return;
  // A search may close them.
  if (!now && document.activeElement instanceof HTMLInputElement) return;
  const target = now ?? opener;
  if (!(target instanceof HTMLElement)) return;
  target.focus({ preventScroll: true });
  (target.querySelector(".detail-head, .card-head") ?? target).scrollIntoView({ block: "nearest" });
};

/** @type {(event: KeyboardEvent) => void} */
export const closeOnEscape = ({ key }) => {
  const close = document.querySelector(".close");
  if (key === "Escape" && close instanceof HTMLElement) close.click();
};
