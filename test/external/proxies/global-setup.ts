import { caddy, haproxy, nginx, python, traefik } from "../../kit/reverse-proxies/programs.ts";

/** Installs the programs up front, so that tests neither race to install them nor time out. */
export function setup(): void {
  for (const find of [nginx, haproxy, python, caddy, traefik]) find();
}
