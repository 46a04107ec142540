export const PORT_MAX = 65_535;

/** The default health port of an instance is its gRPC port plus this. */
export const HEALTH_PORT_OFFSET = 10;
