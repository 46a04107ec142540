import type {
  AdminServiceClient,
  AdminServiceService,
  PartialMessage,
  SessionServiceClient,
  SessionServiceService,
} from "@coatcheck/proto";
import type { CallOptions, Metadata, ServiceError } from "@grpc/grpc-js";

type Methods = SessionServiceService & AdminServiceService;

/** The name of a unary method of `SessionService` or `AdminService`. */
export type UnaryName = {
  [Name in keyof Methods]: Methods[Name]["responseStream"] extends false ? Name : never;
}[keyof Methods];

/** An omitted field is encoded as its default. */
export type RequestOf<Name extends UnaryName> = PartialMessage<
  ReturnType<Methods[Name]["requestDeserialize"]>
>;
export type ResponseOf<Name extends UnaryName> = ReturnType<Methods[Name]["responseDeserialize"]>;

/** The arguments that follow the request in a generated method. */
export type CallArguments<Response> = [
  Metadata,
  CallOptions,
  (error: ServiceError | null, response: Response) => void,
];

/** Starts a call on the client that has the named method. */
export function startUnary<Name extends UnaryName>(
  { sessions, admin }: { sessions: SessionServiceClient; admin: AdminServiceClient },
  name: Name,
  ...args: [RequestOf<Name>, ...CallArguments<ResponseOf<Name>>]
): void {
  const client = name in admin ? admin : sessions;
  (client as Record<Name, (...given: typeof args) => unknown>)[name](...args);
}
