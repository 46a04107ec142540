// Chromium restores even a `no-store` page from the back/forward cache if the cookies are
// unchanged. A logout from another device does not change them, so reload the page from the server.
addEventListener("pageshow", (event) => {
  if (!event.persisted) return;
  document.body.hidden = true;
  location.reload();
});

const feed = document.querySelector("#feed");
const state = document.querySelector("#feed-state");
if (feed !== null) listen();

function listen() {
  const source = new EventSource("/feed");
  source.onopen = () => show("notice", "Connected");
  source.onmessage = (event) => (feed.textContent = event.data);
  source.onerror = () => {
    source.close();
    feed.textContent = "";
    show("warning", "Connection lost. Reconnecting…");
    setTimeout(resume, 1000);
  };
}

// The stream also ends during an outage, or when another tab rotates the token, and neither is a
// logout. EventSource does not expose the HTTP status, so a separate request finds the cause.
async function resume() {
  const refusal = await fetch("/me", { headers: { accept: "application/json" } })
    .then((response) => (response.status === 401 ? response.json() : undefined))
    .catch(() => undefined);
  if (refusal === undefined || refusal.code === "rotated") return listen();
  show("warning", `The feed has ended. ${refusal.message}`);
  feed.innerHTML = '<a class="button" href="/account">Log in</a>';
  document.querySelector("h1").textContent = document.title = "You are logged out";
  document.querySelector("nav").remove();
  document.querySelector(".columns").replaceWith(state, feed);
}

function show(kind, text) {
  state.className = kind;
  state.textContent = text;
}
