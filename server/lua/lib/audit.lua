-- The audit trail: each change with its caller, written in the step that changes it.
--
-- An entry begins with its chain, which is
-- sha1(chain of the entry before of the same owner, place, fields): what was edited,
-- removed or put in between no longer fits, and what goes at an owner's old end leaves no
-- gap. SHA-1 because it is what Redis gives a script, and whoever can write here can also
-- chain anew: the trail shows tampering to those who noted an earlier chain elsewhere.
--
-- `command.audit` is { method, caller, origin, admin, max }; without it nothing is written.
-- `command.audit_retention` is the retention of routine entries, in ms.

-- The chain of an owner's newest entry; empty where it has none.
local function newest_chain(key, owner)
  local place = redis.call('LINDEX', key .. ':o:' .. owner, '-1')
  local entry = place and redis.call('ZRANGE', key, place, place, 'BYSCORE')[1]
  return entry and string.sub(entry, 1, CHAIN_LENGTH) or ''
end

-- The state after the script's latest append. It saves reads and writes while the following entries
-- have the same trail, caller and tenant: `size` is the number of entries in the trail, `length` and
-- `chain` are the owner's, and `uncounted` is the number of entries that the shares still lack.
-- `retention` is set for a routine trail, and `is_new` if the owner's keys have no TTL yet.
local run

local function count_shares()
  if run.uncounted > 0 then
    redis.call('ZADD', run.key .. ':c:' .. run.by, 'INCR', text(run.uncounted), run.owner)
    redis.call('ZADD', run.key .. ':c', 'INCR', text(run.uncounted), run.by)
    run.uncounted = 0
  end
  if run.retention then
    keep_routine_trail(run.trail, run.retention, run.by, run.is_new and run.owner)
    run.is_new = false
  end
end

local function begin_run(trail, caller, tenant)
  if run then
    count_shares()
  end
  local key, by, owner = trail_key(trail), share_of(caller, tenant)
  local size = redis.call('ZCARD', key)
  if size == 0 then
    -- The head has this counter from a trail's first entry on.
    add_to_head('displaced:' .. trail, 0)
  end
  if not run then
    last_steps[#last_steps + 1] = count_shares
  end
  run = {
    trail = trail, caller = caller, tenant = tenant, key = key, by = by, owner = owner, size = size,
    uncounted = 0, length = 0, chain = false, list = key .. ':o:' .. owner, newest = 'newest:' .. trail,
    retention = is_routine(trail) and command.audit_retention, is_new = false,
  }
end

local function unless_empty(value)
  return value ~= '' and value or nil
end

-- A place is never before the newest, not even where the partition's time was set back.
-- `origin` has the method, caller, admin and origin of the entry, unless the entry itself has them.
local function append_audit(trail, max, entry, origin)
  if max == 0 then
    return
  end
  origin = origin or entry
  local caller, tenant = origin.caller or '', entry.tenant or ''
  if not (run and run.trail == trail and run.caller == caller and run.tenant == tenant) then
    begin_run(trail, caller, tenant)
  end
  local key, by, owner = run.key, run.by, run.owner
  local dropped, dropped_by, dropped_owner = 0, nil, nil
  if run.size >= max then
    count_shares()
    dropped, dropped_by, dropped_owner = make_room(trail, export_cursor(trail), run.size + 1 - max, by, owner)
    run.size = run.size - dropped
    add_to_head('displaced:' .. trail, dropped)
  end
  local offset = math.max(now * PLACES_PER_MS, newest_offset(trail) + 1)
  local place = text(offset)
  local content = cjson.encode({
    id = unless_empty(entry.id), method = unless_empty(origin.method), caller = unless_empty(caller),
    tenant = unless_empty(tenant), subject = unless_empty(entry.subject), session = unless_empty(entry.session),
    reason = unless_empty(entry.reason), entity = unless_empty(entry.entity), admin = unless_empty(origin.admin),
    rev = unless_empty(entry.rev), status = unless_empty(entry.status), origin = unless_empty(origin.origin),
  })
  -- An owner that had more entries than were dropped still has its newest.
  local chain_before = run.length > dropped and run.chain or newest_chain(key, owner)
  local chain = redis.sha1hex(chain_before .. place .. content)
  redis.call('ZADD', key, place, chain .. content)
  head_changes[run.newest], head_changes.now, head.now, run.size = offset, now, now, run.size + 1
  run.length, run.chain = redis.call('RPUSH', run.list, place), chain
  run.is_new = run.is_new or run.length == 1
  if by ~= dropped_by then
    run.uncounted = run.uncounted + 1
  elseif owner ~= dropped_owner then
    redis.call('ZADD', key .. ':c:' .. by, 'INCR', '1', owner)
  end
end

-- One change by the calling service. `entry` is { id, tenant, subject, session,
-- reason, entity, rev }, each but the id optional.
local function audit(entry)
  local origin = command.audit
  if origin then
    append_audit(trail_of_change(origin.method, entry.session, entry.subject), origin.max, entry, origin)
  end
end

-- The same of a session that `load_for_change` has read.
local function audit_session(s, entry)
  if command.audit then
    entry.session, entry.tenant, entry.subject = s.id, s.tenant_id, s.subject_id
    audit(entry)
  end
end
