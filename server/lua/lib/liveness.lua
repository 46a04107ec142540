-- Liveness: the deadlines of a session, and the uses that move one of them. The memory
-- store's twin is server/src/session/rules/liveness.ts; test/contract/rules/liveness.ts holds
-- both to the same rows.

local function expiry(outcome, at)
  return { outcome = outcome, reason = 'unspecified', at = at, entity = 'unspecified', user = '' }
end

-- The first deadline that a session meets if nothing happens to it.
local function next_deadline(s)
  return s.idle > 0 and math.min(s.absolute, s.last + s.idle) or s.absolute
end

-- Returns the end of a session that has expired, else nil. At a deadline it has expired.
-- Of two deadlines that have passed the absolute one is named: it rules out a recovery.
local function find_expiry(s)
  local outcome, at
  if now >= s.absolute then
    outcome, at = 'expired-absolute', s.absolute
  elseif s.idle > 0 and now >= s.last + s.idle then
    outcome, at = 'expired-idle', s.last + s.idle
  else
    return nil
  end
  passed = math.max(passed, at)
  return expiry(outcome, at)
end

local function touch_interval(s)
  return s.idle > 0 and math.min(s.touch, s.idle / 4) or s.touch
end

-- Returns the whole ms until a touch would be written. An anonymous session's first touch sets
-- `used`, so it is due at once unless this call has touched the session.
local function touch_due_in(s, is_touched)
  if s.subject == '' and not (is_touched or s.uses) then return 0 end
  return math.max(0, math.floor(s.last + touch_interval(s) - now))
end

-- Writes a use at `used_at`, at most once in the touch interval and at least four
-- times in an idle timeout (S-17). Returns true if it did.
local function record_use(s, used_at)
  local elapsed = used_at - s.last
  if elapsed <= 0 or elapsed < touch_interval(s) then
    if s.subject == '' and not s.uses then
      redis.call('HSETNX', s.key, 'used', '1') -- for evict_sessions.lua
    end
    return false
  end
  s.last = used_at
  s.uses = (s.uses or 0) + 1
  redis.call('HSET', s.key, 'last', text(used_at), 'uses', s.uses)
  return true
end
