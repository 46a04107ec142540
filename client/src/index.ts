// For applications
export {
  SessionAuthorityError,
  type ConnectionFailure,
  type FailureReason,
} from "./base/errors.js";
export { InvalidArgumentError } from "./base/invalid-argument.js";
export { Token, type TokenLike } from "./base/token.js";
export type { EndedSession } from "./follow/expiry-tracker.js";
export type { FollowOptions } from "./follow/attribute-listener.js";
export type { Follow } from "./follow/followers.js";
export type { FailureCause } from "./sync/failure-tracker.js";
export type { Freshness } from "./sync/cache-synchronizer.js";
export type { Logger } from "./base/logger.js";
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
} from "./mutations/mutation-options.js";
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
} from "./mutations/mutation-results.js";
export type { OwnerCondition, SessionOwner, SubjectLike } from "./mutations/owner.js";
export type { SessionClientOptions } from "./options/client-options.js";
export type { ReadyOptions } from "./options/client-options.js";
export { createSessionClient, type SessionClient, type TenantSessions } from "./session-client.js";
export type {
  ClientStatus,
  LastFailure,
  PartitionStatus,
  StatusCounters,
} from "./telemetry/client-status.js";
export type { ClientCredentials, ServiceKey, TlsCredentials } from "./transport/channel-options.js";
export type { DelegateOptions, Delegation, DelegationTerms } from "./validation/delegator.js";
export type {
  Conditions,
  PresentedBinding,
  Requirements,
  ValidateOptions,
} from "./validation/validate-options.js";
export type { Validation, ValidResult } from "./validation/validation.js";
export { checkpointRevision } from "./watch/checkpoint.js";
export {
  effectOnSession,
  type SessionEffect,
  type WatchedSession,
} from "./watch/session-effect.js";
export type {
  Checkpointed,
  DisconnectedEvent,
  ExpiredEvent,
  GapEvent,
  LogEvent,
  ProgressEvent,
  WatchEvent,
} from "./watch/watch-event.js";
export type { OnRevokedOptions, WatchExpiriesOptions, WatchOptions } from "./watch/watchers.js";

// For libraries
export { systemClock, type Clock, type Timer } from "./base/clock.js";
export type {
  EventTarget,
  GapReason,
  RevocationEvent,
  RevocationGap,
  Tenants,
} from "./base/event.js";
export type { Randomness } from "./base/random.js";
export type { Revision } from "./base/revision.js";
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
} from "./base/session.js";
export { sessionIdOf, tokenDigest } from "./base/token.js";
