-- Prescreen: a cheaper lib/survey.lua for a subject whose sessions are few and all live.

-- luacheck: read globals LOOK_MAX cutoff_fields head_key index_key next_deadline now
-- luacheck: read globals oldest_walkable session_key is_exempt
-- luacheck: globals bytes_left

-- True if the head has any cutoff that could cover the session.
local function has_cutoff(s)
  for _, value in ipairs(redis.call('HMGET', head_key, unpack(cutoff_fields(s)))) do
    if value then
      return true
    end
  end
  return false
end

-- Returns the sessions that count for the limit of the creation `c`, oldest first, with only the
-- fields that `apply_session_limit` and `revoke` need. Returns nil if a survey is needed: one of
-- them may have ended, or the creation may do anything other than evict one session at most.
-- The sessions that it reads are subtracted from the `budget` of lib/batch.lua.
local function prescreen(c, budget)
  local live = {}
  if c.subject == '' or c.max == 0 then
    return live
  end
  local evicts_one = c.action == 'evict-oldest' or c.action == 'evict-least-recently-used'
  local most = c.device_max and 0 or math.min(LOOK_MAX, evicts_one and c.max or c.max - 1)
  local ids = oldest_walkable(index_key(c.subject), most + 1)
  if #ids > most then
    return nil
  end
  budget.left = budget.left - #ids
  -- The policies matter only at the limit, and the data that names them can be large.
  local fields = { 'state', 'client', 'created', 'absolute', 'idle', 'last' }
  fields[7] = c.exempt and #ids == c.max and 'facts' or nil
  local uncut_client
  for position = 1, #ids do
    local key = session_key(ids[position])
    local v = redis.call('HMGET', key, unpack(fields))
    if v[1] ~= 'A' then
      return nil
    end
    local s = {
      key = key, id = ids[position], state = 'A', tenant = c.tenant, client = v[2], subject = c.subject,
      created = v[3] + 0, absolute = v[4] + 0, idle = v[5] + 0, last = v[6] + 0,
    }
    -- Sessions of one subject and one client have the same cutoffs.
    if now >= next_deadline(s) or (s.client ~= uncut_client and has_cutoff(s)) then
      return nil
    end
    uncut_client, bytes_left = s.client, bytes_left - #(v[7] or '')
    if not (v[7] and is_exempt(c, v[7])) then
      live[#live + 1] = s
    end
  end
  return live
end
