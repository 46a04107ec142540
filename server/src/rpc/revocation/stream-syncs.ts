import { RevocationServiceService, SyncRevocationsRequest } from "@coatcheck/proto";
import { ITEM_FIELDS } from "@coatcheck/proto/internal/item-frames";

import { RpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { hasSameAccess } from "../auth/authorization.ts";
import type { ItemCall, ItemMethod } from "../pipeline/admitted-item.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { SYNC_RULES } from "../validation/watch-rules.ts";
import type { RevocationContext } from "./revocation-context.ts";
import { parsePosition, requireDeployment } from "./subscription.ts";
import { type ParsedSync, parseSync, serveSync } from "./sync-revocations.ts";

const { path } = RevocationServiceService.syncRevocations;

/**
 * The last item that succeeded, which a renewal continues. It is updated in place, because an object
 * that lives until the next renewal is costly to collect.
 */
interface PreviousSync {
  id: number;
  caller: Caller;
  tenantIds: string[];
  sync: ParsedSync;
}

/**
 * Serves the items of one StreamSyncs stream, and remembers what a renewal leaves out (P-127).
 *
 * The client and the authority must agree on that state. A renewal is therefore accepted only
 * directly after an item that succeeded, and it fails if anything that its result omits has changed.
 */
export class SyncStreamItems {
  readonly #context: RevocationContext;
  #previous: PreviousSync | undefined;

  constructor(context: RevocationContext) {
    this.#context = context;
  }

  /** Both forms are authorized, limited and measured as SyncRevocations. */
  methods(): [ItemMethod, ItemMethod] {
    const common = { path, name: path.slice(1), encode: (bytes: Buffer) => bytes };
    return [
      {
        ...common,
        field: ITEM_FIELDS.sync,
        decode: (bytes) => SyncRevocationsRequest.decode(bytes),
        handle: this.#sync.bind(this),
      },
      {
        ...common,
        field: ITEM_FIELDS.renewal,
        decode: this.#decodeRenewal.bind(this),
        handle: this.#renew.bind(this),
      },
    ];
  }

  /** Restores the fields that authorization and the position's rules need. */
  #decodeRenewal(bytes: Uint8Array): SyncRevocationsRequest {
    const request = SyncRevocationsRequest.decode(bytes);
    request.tenantIds = this.#previous?.tenantIds ?? [];
    request.deploymentId = this.#previous?.sync.deploymentId ?? "";
    return request;
  }

  async #sync(request: SyncRevocationsRequest, call: ItemCall): Promise<Buffer> {
    const sync = await parseSync(this.#context, request, call);
    const response = await serveSync(this.#context, { sync, request }, call);
    this.#remember(sync, request, call);
    return response;
  }

  async #renew(request: SyncRevocationsRequest, call: ItemCall): Promise<Buffer> {
    const { caller } = call;
    const previous = this.#previous;
    if (previous?.id !== call.id - 1) {
      throw invalidField("items.renewal", "sent directly after an item that has succeeded");
    }
    const isSameCaller =
      caller === previous.caller ||
      (caller.name === previous.caller.name && hasSameAccess(request, previous.caller, caller));
    if (!isSameCaller) {
      throw new RpcError("DRAINING", "The caller's allowed tenants have changed; send a full Sync");
    }
    enforceRules(SYNC_RULES, request);
    let { sync } = previous;
    const deploymentId = await this.#context.deploymentId();
    requireDeployment(sync.deploymentId, deploymentId);
    if (request.position.length > 0 || !sync.isRenewal) {
      const { hub, clock } = this.#context;
      const moved = parsePosition(request, { clock, deploymentId, heads: hub.heads(), caller });
      sync = { ...sync, position: new Map([...sync.position, ...moved]), isRenewal: true };
    }
    const response = await serveSync(this.#context, { sync, request }, call);
    this.#remember(sync, request, call);
    return response;
  }

  #remember(
    sync: ParsedSync,
    { tenantIds }: SyncRevocationsRequest,
    { id, caller }: ItemCall,
  ): void {
    const previous = (this.#previous ??= { id, caller, tenantIds, sync });
    previous.id = id;
    previous.caller = caller;
    previous.tenantIds = tenantIds;
    previous.sync = sync;
  }
}
