-- Records the revocations and subject updates that may cover a session which is still in an old
-- store (P-172). The memory store's twin is store/memory/partition/move-marks.ts.
--
-- The marks share the hash of lib/lost_imports.lua, because a replay stores every lost cutoff there,
-- also at an older release. A revocation uses its cutoff field. The other fields are:
--   moving:<tenant>  when the tenant's registration expires. An empty tenant means all.
--   v:<subject>      JSON: revision (of the latest updateSubject), and values (for the digest of each
--                    key that such a call has changed, the digest of its value)
--   marks:<tenant>   the tenant's number of marks
--   full:<tenant>    the revision of the latest mark that could not be stored
-- <tenant> is the SHA-1 of its name, because the commands for a subject have no digest of it.

-- luacheck: read globals now lost_key write_lost note_lost_cutoff cutoff_field has_room

-- Must match `MOVE_MARKS_MAX` and `MARKED_KEYS_MAX` in `store/commands/move-marks.ts`.
local MOVE_MARKS_MAX = 20000
local MARKED_KEYS_MAX = 64
-- Far above the share for sessions, so that a spike of logins does not cost a tenant its moves. For the
-- same reason, a mark goes by the measured memory, and not by the estimate for Redis Enterprise.
local ROOM_FOR_MARKS = 0.95

local function tenant_field(name, tenant_id)
  return name .. ':' .. (tenant_id and redis.sha1hex(tenant_id) or '')
end

local function is_moving(tenant_id)
  local ends_at = redis.call('HMGET', lost_key, tenant_field('moving', tenant_id), tenant_field('moving'))
  return now < math.max(tonumber(ends_at[1] or 0), tonumber(ends_at[2] or 0))
end

-- True if a subject's field may be written. Otherwise all of the tenant's subjects count as marked.
local function claim_mark(field, tenant_id, revision)
  if redis.call('HGET', lost_key, field) then
    return true
  end
  local counter = tenant_field('marks', tenant_id)
  if tonumber(redis.call('HGET', lost_key, counter) or 0) < MOVE_MARKS_MAX and has_room(ROOM_FOR_MARKS) then
    redis.call('HINCRBY', lost_key, counter, 1)
    return true
  end
  write_lost(tenant_field('full', tenant_id), revision)
  return false
end

-- Marks the revocation of a scope, as lib/scope.lua has it, if a tenant in it is moving.
local function mark_cutoff(scope, revision, instant)
  if redis.call('EXISTS', lost_key) == 0 or (scope.scope ~= 'all' and not is_moving(scope.tenant_id)) then
    return
  end
  -- The values no longer matter, and an erasure must not leave their digests.
  if scope.scope == 'subject' and redis.call('HDEL', lost_key, 'v:' .. scope.subject) == 1 then
    redis.call('HINCRBY', lost_key, tenant_field('marks', scope.tenant_id), -1)
  end
  local field = cutoff_field(scope)
  if scope.scope ~= 'subject' or claim_mark(field, scope.tenant_id, revision) then
    note_lost_cutoff(field, revision, instant, scope.except)
  end
end

-- Marks the values that an update { tenant_id, subject, values } gives all sessions of a subject.
-- Returns false if the tenant is not moving.
local function mark_values(update, revision)
  if not next(update.values) or not is_moving(update.tenant_id) then
    return false
  end
  local field = 'v:' .. update.subject
  local values, count = cjson.decode(redis.call('HGET', lost_key, field) or '{}').values or {}, 0
  for key, digest in pairs(update.values) do
    values[key] = digest
  end
  for _ in pairs(values) do
    count = count + 1
  end
  if count > MARKED_KEYS_MAX then
    mark_cutoff({ scope = 'subject', subject = update.subject, tenant_id = update.tenant_id }, revision)
  elseif claim_mark(field, update.tenant_id, revision) then
    write_lost(field, cjson.encode({ revision = revision, values = values }))
  end
  return true
end
