import { caddy, nginx, python, traefik } from "../../kit/reverse-proxies/programs.js";

/** Installs before the tests begin, so that no two do it at once and none runs out of time. */
export function setup(): void {
  for (const find of [nginx, python, caddy, traefik]) find();
}
