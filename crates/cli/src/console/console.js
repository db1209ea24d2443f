// The pages also work without this script. With it, links change only the parts of the page that differ, and
// new data appears by itself: the server sends changed parts of the page, each as an element with its id.

let events;
// The address of the page that is shown. The browser's address differs while the next page loads.
let shown = location.pathname + location.search;

// Changes an element to equal another one. Unchanged nodes stay in place and keep focus, selection and scrolling.
function morph(old, fresh) {
  if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  const isField = old.matches("input, select");
  // Skips equal elements, because browsers compare faster than scripts. The comparison does not see typed text.
  if (!isField && old.isEqualNode(fresh) && !old.querySelector("input, select")) return;
  const busy = isField && old === document.activeElement;
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const name of fresh.getAttributeNames()) {
    const value = fresh.getAttribute(name);
    if (old.getAttribute(name) !== value && !(busy && name === "value")) old.setAttribute(name, value);
  }
  if (!busy && old.nodeName === "INPUT") {
    old.value = fresh.getAttribute("value") ?? "";
    old.checked = fresh.hasAttribute("checked");
  }
  if (busy) return;
  children(old, fresh);
  if (old.nodeName === "SELECT") old.value = fresh.querySelector("[selected]")?.value ?? old.value;
}

// Updates the children of an element. Children with an id are reused even if their position changed.
function children(old, fresh) {
  const named = new Map();
  for (const child of old.children) if (child.id) named.set(child.id, child);
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const known = child.id ? named.get(child.id) : next && !next.id ? next : null;
    if (!known) {
      old.insertBefore(child, next);
      continue;
    }
    if (known === next) next = next.nextSibling;
    else old.insertBefore(known, next);
    morph(known, child);
  }
  while (next) {
    const gone = next;
    next = next.nextSibling;
    gone.remove();
  }
}

function receive({ data }) {
  const parts = document.createElement("template");
  parts.innerHTML = data;
  for (const part of [...parts.content.children]) {
    const old = document.getElementById(part.id);
    if (old) morph(old, part);
  }
}

// Opens the stream of updates for the page that is shown.
function listen() {
  events = new EventSource("/live?page=" + encodeURIComponent(shown));
  events.onmessage = (event) => {
    delete document.body.dataset.lost;
    receive(event);
  };
  events.onerror = () => (document.body.dataset.lost = "");
}

// Returns the page at an address. Returns nothing if the server is unreachable, or if it answers with an error,
// which the browser then shows.
async function load(address) {
  try {
    const answer = await fetch(address);
    if (answer.ok) return new DOMParser().parseFromString(await answer.text(), "text/html");
    location.assign(address);
  } catch {
    document.body.dataset.lost = "";
  }
}

let latest = 0;
async function go(address, how = "pushState") {
  const from = location.pathname;
  // This comes first, because a browser may throw if the address changes too often. The page then stays live.
  history[how](null, "", address);
  const mine = ++latest;
  // An update of the previous page would reset the field that the user has just changed.
  events.close();
  const fresh = await load(address);
  if (mine !== latest) return;
  if (fresh) {
    shown = location.pathname + location.search;
    document.title = fresh.title;
    morph(document.body, fresh.body);
    if (how === "pushState" && from !== location.pathname) scrollTo(0, 0);
  }
  listen();
}

const ours = (address) => new URL(address, location.href).origin === location.origin;

document.addEventListener("click", async (event) => {
  const copy = event.target.closest("[data-copy]");
  if (copy) {
    await navigator.clipboard.writeText(copy.dataset.copy);
    copy.textContent = "Copied";
    setTimeout(() => (copy.textContent = "Copy"), 1500);
    return;
  }
  const link = event.target.closest("a[href]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
  const address = link.getAttribute("href");
  if (address.startsWith("#") || !ours(address)) return;
  event.preventDefault();
  const byKey = event.detail === 0;
  await go(address);
  // For people who navigate by keyboard, the focus moves to the new content.
  if (byKey) document.getElementById("chosen")?.focus({ preventScroll: false });
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") document.querySelector("[data-close]")?.click();
});

// Returns the address of a form with its values. It reads the attribute, because form.action is a field if one
// has the name "action".
const filled = (form) => {
  const query = new URLSearchParams([...new FormData(form)].filter(([, value]) => value !== ""));
  return form.getAttribute("action") + (query.size ? "?" + query : "");
};

document.addEventListener("submit", (event) => {
  event.preventDefault();
  go(filled(event.target));
});

document.addEventListener("change", (event) => {
  if (event.target.form?.matches("[data-live]")) go(filled(event.target.form));
});

// The slider shows each state while it is dragged. Its right end returns to the current state.
document.addEventListener("input", (event) => {
  if (!event.target.matches(".time input")) return;
  const { value, max } = event.target;
  const query = new URLSearchParams(location.search);
  if (Number(max) - Number(value) < 1500) query.delete("at");
  else query.set("at", value);
  go("/" + (query.size ? "?" + query : ""), "replaceState");
});

addEventListener("popstate", () => go(location.pathname + location.search, "replaceState"));
listen();
