-- The audit trail: each change with its caller, written in the step that changes it.
--
-- An entry begins with its chain, which is
-- sha1(chain of the entry before of the same owner, place, fields): what was edited,
-- removed or put in between no longer fits, and what goes at an owner's old end leaves no
-- gap. SHA-1 because it is what Redis gives a script, and whoever can write here can also
-- chain anew: the trail shows tampering to those who noted an earlier chain elsewhere.
--
-- `command.audit` is { method, caller, origin, admin, max }; without it nothing is written.
-- `command.audit_by` and `command.audit_owner`, if present, are `share_of` that caller and
-- `command.tenant_id`, which the authority computes more cheaply.

-- The chain of an owner's newest entry; empty where it has none.
local function newest_chain(key, owner)
  local place = redis.call('LINDEX', key .. ':o:' .. owner, '-1')
  local entry = place and redis.call('ZRANGE', key, place, place, 'BYSCORE')[1]
  return entry and string.sub(entry, 1, CHAIN_LENGTH) or ''
end

-- The state after the script's latest append, so that the next one to the same trail need not read
-- it back: the three fields of the head by position, then the entry's chain and its owner's length.
local previous

-- A place is never before the newest, not even where the partition's time was set back.
-- `origin` has the method, caller, admin and origin of the entry, unless the entry itself has them.
local function append_audit(trail, max, entry, origin)
  if max == 0 then
    return
  end
  local key, by, owner = trail_key(trail), command.audit_by, command.audit_owner
  if not (origin and owner and entry.tenant == command.tenant_id) then
    origin = origin or entry
    by, owner = share_of(origin.caller or '', entry.tenant or '')
  end
  local newest_field, displaced_field = 'newest:' .. trail, 'displaced:' .. trail
  local v = previous and previous.trail == trail and previous
    or redis.call('HMGET', head_key, newest_field, 'exported:' .. trail, displaced_field)
  local dropped, dropped_by, dropped_owner = make_room(trail, v[2], max, by, owner)
  local displaced = (v[3] or 0) + dropped
  local place = text(math.max(now * PLACES_PER_MS, (v[1] or 0) + 1))
  local fields = {
    id = entry.id, method = origin.method, caller = origin.caller, tenant = entry.tenant, subject = entry.subject,
    session = entry.session, reason = entry.reason, entity = entry.entity, admin = origin.admin, rev = entry.rev,
    status = entry.status, origin = origin.origin,
  }
  for name, value in pairs(fields) do
    if not value or value == '' then
      fields[name] = nil
    end
  end
  local content = cjson.encode(fields)
  -- make_room takes two entries at most, so an owner that had more still has its newest.
  local chain_before = v.owner == owner and v.length > 2 and v.chain or newest_chain(key, owner)
  local chain = redis.sha1hex(chain_before .. place .. content)
  redis.call('ZADD', key, place, chain .. content)
  local length = redis.call('RPUSH', key .. ':o:' .. owner, place)
  if owner ~= dropped_owner then
    redis.call('ZADD', key .. ':c:' .. by, 'INCR', '1', owner)
  end
  if by ~= dropped_by then
    redis.call('ZADD', key .. ':c', 'INCR', '1', by)
  end
  redis.call('HSET', head_key, newest_field, place, displaced_field, text(displaced), 'now', text(now))
  previous = { place, v[2], displaced, trail = trail, owner = owner, length = length, chain = chain }
  head.now = now
end

-- One change by the calling service. `entry` is { id, tenant, subject, session,
-- reason, entity, rev }, each but the id optional.
local function audit(entry)
  local origin = command.audit
  if origin then
    append_audit('audit', origin.max, entry, origin)
  end
end

-- The same of a session that is in the store.
local function audit_session(s, entry)
  if command.audit then
    local v = redis.call('HMGET', s.key, 'tenant_id', 'subject_id')
    entry.session, entry.tenant, entry.subject = s.id, v[1], v[2]
    audit(entry)
  end
end
