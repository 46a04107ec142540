// The gateway's own protocol: "subscribe <topic>" and "publish <topic> <text>".

import type { WebSocket } from "ws";

import type { Connection, Gateway } from "./gateway.ts";
import type { State } from "./state.ts";

const TOPICS_MAX = 32;
const UNSENT_BYTES_MAX = 1 << 20;

/** Serves an admitted connection. It first receives "subscribed" with its session's topics. */
export function serveTopics(connection: Connection, gateway: Gateway, state: State): void {
  const { socket, session } = connection;
  const { sessionId, tenantId, subject, clientId, createdAtMs } = session;

  function topicsOf(id: string): readonly string[] {
    return state.subscribers.get(id)?.topics ?? [];
  }

  function subscribe(topic: string): void {
    const topics = [...new Set([...topicsOf(sessionId), topic])].slice(0, TOPICS_MAX);
    state.subscribers.set(sessionId, {
      sessionId,
      tenantId,
      subject,
      clientId,
      createdAtMs,
      topics,
    });
    state.save();
    send(socket, ["subscribed", ...topics]);
  }

  function publish(topic: string, words: readonly string[]): void {
    for (const other of gateway.connections) {
      const isSubscribed = topicsOf(other.session.sessionId).includes(topic);
      if (isSubscribed) send(other.socket, ["message", topic, ...words]);
    }
  }

  socket.on("message", (data: Buffer) => {
    // A dropped client can keep sending until the closing handshake ends.
    if (!gateway.connections.has(connection)) return;
    const [command, topic = "", ...words] = data.toString().split(" ");
    if (command === "subscribe" && topic !== "") subscribe(topic);
    else if (command === "publish" && topic !== "") publish(topic, words);
    else send(socket, ["error", "expected: subscribe <topic>, or publish <topic> <text>"]);
  });
  send(socket, ["subscribed", ...topicsOf(sessionId)]);
}

function send(socket: WebSocket, words: readonly string[]): void {
  if (socket.bufferedAmount > UNSENT_BYTES_MAX) socket.terminate();
  else socket.send(words.join(" "));
}
