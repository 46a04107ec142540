-- The audit trail: each change with its caller, written in the step that changes it.
--
-- An entry begins with its chain, which is
-- sha1(chain of the entry before of the same owner, place, fields): what was edited,
-- removed or put in between no longer fits, and what goes at an owner's old end leaves no
-- gap. SHA-1 because it is what Redis gives a script, and whoever can write here can also
-- chain anew: the trail shows tampering to those who noted an earlier chain elsewhere.
--
-- `command.audit` is { method, caller, origin, admin, max }; without it nothing is written.

local AUDIT_FIELDS = {
  'id', 'method', 'caller', 'tenant', 'subject', 'session', 'reason', 'entity', 'admin', 'rev', 'status', 'origin',
}

-- The chain of an owner's newest entry; empty where it has none.
local function newest_chain(key, owner)
  local place = redis.call('LINDEX', key .. ':o:' .. owner, '-1')
  local entry = place and redis.call('ZRANGE', key, place, place, 'BYSCORE')[1]
  return entry and string.sub(entry, 1, CHAIN_LENGTH) or ''
end

-- A place is never before the newest, not even where the partition's time was set back.
local function append_audit(trail, max, entry)
  if max == 0 then
    return
  end
  local key, by, owner = trail_key(trail), share_of(entry.caller or '', entry.tenant or '')
  local v = redis.call('HMGET', head_key, 'newest:' .. trail, 'exported:' .. trail, 'displaced:' .. trail)
  local displaced = tonumber(v[3] or 0) + make_room(trail, v[2], max)
  local place = text(math.max(now * PLACES_PER_MS, tonumber(v[1] or 0) + 1))
  local fields = {}
  for _, name in ipairs(AUDIT_FIELDS) do
    if entry[name] and entry[name] ~= '' then
      fields[name] = entry[name]
    end
  end
  local content = cjson.encode(fields)
  local chain = redis.sha1hex(newest_chain(key, owner) .. place .. content)
  redis.call('ZADD', key, place, chain .. content)
  redis.call('RPUSH', key .. ':o:' .. owner, place)
  count_share(key, by, owner, '1')
  redis.call('HSET', head_key, 'newest:' .. trail, place, 'displaced:' .. trail, text(displaced), 'now', text(now))
  head.now = now
end

-- One change by the calling service. `entry` is { id, tenant, subject, session,
-- reason, entity, rev }, each but the id optional.
local function audit(entry)
  local origin = command.audit
  if origin then
    entry.method, entry.caller, entry.admin = origin.method, origin.caller, origin.admin
    entry.origin = origin.origin
    append_audit('audit', origin.max, entry)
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
