// Chromium keeps even a `no-store` page for the back button while the cookies stay the same.
// They do stay the same when another device ends the session, so ask the server again.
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
    show("warning", "Interrupted. Connecting again…");
    setTimeout(resume, 1000);
  };
}

// An outage ends the stream too, and so does a new token in another tab. Neither is a logout.
// An EventSource tells no status, so a request of its own finds out.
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
