import type { Logger } from "../base/logger.ts";
import { type OptionValidator, withMethods } from "./option-validators.ts";

interface Pino extends Logger {
  child(fields: object): Logger;
}

const anyLogger = withMethods<Logger>("a logger with info and warn methods", ["info", "warn"]);

/** Every pino logger has this documented member, including Fastify's `app.log`. */
function isPino(logger: Logger): logger is Pino {
  return Symbol.for("pino.serializers") in logger;
}

/**
 * Accepts a logger. pino drops fields that follow the message, so it gets them through a child
 * logger. That also works if the application has a hook that swaps pino's arguments.
 */
export const loggerOption: OptionValidator<Logger> = (input, option) => {
  const logger = anyLogger(input, option);
  if (!isPino(logger)) return logger;
  return {
    info: (message, fields = {}) => {
      logger.child(fields).info(message);
    },
    warn: (message, fields = {}) => {
      logger.child(fields).warn(message);
    },
  };
};
