// For applications
export {
  SessionAuthorityError,
  type ConnectionFailure,
  type FailureReason,
} from "./base/errors.ts";
export { InvalidArgumentError } from "./base/invalid-argument.ts";
export { Token, type TokenLike } from "./base/token.ts";
export type { EndedSession } from "./follow/expiry-tracker.ts";
export type { FollowOptions } from "./follow/attribute-listener.ts";
export type { Follow } from "./follow/followers.ts";
export type { FailureCause } from "./sync/failure-tracker.ts";
export type { Freshness } from "./sync/cache-synchronizer.ts";
export type { Logger } from "./base/logger.ts";
export type {
  Attributes,
  AuthenticationFacts,
  BeginLoginOptions,
  CreateDetails,
  CreateOptions,
  DeviceOptions,
  ExchangeOptions,
  GetOptions,
  GuardedLogin,
  LoginStart,
  Predecessor,
  ImportOptions,
  LifetimeOptions,
  ListOptions,
  LookupOptions,
  RecoverOptions,
  RequestOptions,
  RevokeOptions,
  RevokeProviderOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RevokeTarget,
  RotateOptions,
  SessionData,
  UpdateOptions,
  UpdateSubjectOptions,
} from "./mutations/mutation-options.ts";
export type {
  CreatedSession,
  Exchange,
  ProviderRevocation,
  Recovery,
  Revocation,
  Rotation,
  SessionLookup,
  SessionPage,
  SubjectRevocation,
  SubjectUpdate,
  TenantRevocation,
  UpdatedSession,
} from "./mutations/mutation-results.ts";
export type { OwnerCondition, SessionOwner, SubjectLike } from "./mutations/owner.ts";
export type { SessionClientOptions } from "./options/client-options.ts";
export type { ReadyOptions } from "./options/client-options.ts";
export { createSessionClient, type SessionClient, type TenantSessions } from "./session-client.ts";
export type {
  ClientStatus,
  LastFailure,
  PartitionStatus,
  StatusCounters,
} from "./telemetry/client-status.ts";
export type { ClientCredentials, ServiceKey, TlsCredentials } from "./transport/channel-options.ts";
export type { DelegateOptions, Delegation, DelegationTerms } from "./validation/delegator.ts";
export type {
  Conditions,
  PresentedBinding,
  Requirements,
  ValidateOptions,
} from "./validation/validate-options.ts";
export type { Validation, ValidResult } from "./validation/validation.ts";
export { checkpointRevision } from "./watch/checkpoint.ts";
export {
  effectOnSession,
  type SessionEffect,
  type WatchedSession,
} from "./watch/session-effect.ts";
export type {
  Checkpointed,
  DisconnectedEvent,
  ExpiredEvent,
  GapEvent,
  LogEvent,
  ProgressEvent,
  WatchEvent,
} from "./watch/watch-event.ts";
export type { OnRevokedOptions, WatchExpiriesOptions, WatchOptions } from "./watch/watchers.ts";

// For libraries
export { systemClock, type Clock, type Timer } from "./base/clock.ts";
export type {
  EventTarget,
  GapReason,
  RevocationEvent,
  RevocationGap,
  Tenants,
} from "./base/event.ts";
export type { Randomness } from "./base/random.ts";
export type { Revision } from "./base/revision.ts";
export type {
  AttributeVersion,
  BindingField,
  BindingMode,
  BindingPolicy,
  Device,
  ImportOutcome,
  InitiatingEntity,
  Propagation,
  ProviderLogin,
  RevocationReason,
  RotationTrigger,
  Session,
  SessionEnd,
  ValidationOutcome,
} from "./base/session.ts";
export { sessionIdOf, tokenDigest } from "./base/token.ts";
