#!lua flags=allow-oom
-- pull_revocations: reads the head of the log and the events after a position.
--
-- KEYS[1]  head
-- ARGV[1…2]  as lib/log.lua says
-- ARGV[3]  JSON: partition, lmax (the staleness bound of the calling replica), above (a new
--          generation is later than this one), lowest (a lower generation is replaced by a new
--          one), window (optional, see lib/history.lua),
--          deployment (a name for the data where it has none; partition 0 only),
--          limit, and gen, seq (the position) unless the head alone is asked for; rid,
--          unseen and left, as lib/history.lua says; and from a replica that has not
--          followed the log: asked (its number as lib/witness.lua gives it, at first 0),
--          alone (true: it has waited for a witness long enough) and pulled (the time of
--          the partition at its last pull, absent: there was none); incident (optional: the rank
--          and mode that the caller saw last, which are stored again if Redis has lost them)
--
-- Returns {status, …}
--   "SCHEMA"  the data was written by a newer server; the number of its schema follows
--   "UNWITNESSED"  the number to ask with again
--   "PULLED"  head, verdict, through, deployment, entries as XRANGE gives them, the
--             incident mode as set_incident wrote it, with the time left for its end,
--             the replication id, and what there is to tell of the history: "elsewhere",
--             "begun", "restored", "returned", "unfollowed", "lost", "gap" or nothing; the
--             incident's rank and stored mode; the longest session lifetime; and, if Redis was
--             restarted or promoted since the last pull, the latest time in its data; the latest
--             probe for votes
--
-- The only way anything reads the log. It is not `no-writes` on purpose: Redis then
-- refuses it on a replica, and a replica's history proves nothing.
--
-- lib/resume.lua gives the verdicts, lib/history.lua decides which history this is.

-- @include lib/base.lua

local command = cjson.decode(ARGV[3])

-- @include lib/log.lua
-- @include lib/resume.lua
-- @include lib/history.lua
-- @include lib/witness.lua

local schema = redis.call('HGET', head_key, 'schema')
if schema and tonumber(schema) > SCHEMA then
  return { 'SCHEMA', schema }
end
load_head({})
local has_changed, found = compare_history(command)
has_changed = has_changed or head.gen < (command.lowest or 0)
local data_until = has_changed and head.gen and head.rid ~= replication_id() and text(head.now) or ''
if enterprise and head.gen then
  if find_loss() and not has_changed then
    has_changed, found = true, 'lost'
  elseif not has_changed and is_generation_due() then
    has_changed, found = true, 'gap'
  end
elseif not has_changed and command.asked and not was_idle(command.pulled) then
  local number = ask_witness(command.asked)
  if number and not command.alone then
    return { 'UNWITNESSED', text(number) }
  end
  if number then
    has_changed, found = true, 'unfollowed'
  end
end
if has_changed then
  begin_generation(replication_id(), command.above)
end
if has_changed or not command.asked then
  bear_witness()
end
keep_time(KEEP_TIME_MS)
if tonumber(head.lmax) < command.lmax then
  redis.call('HSET', head_key, 'lmax', text(command.lmax))
end
local deployment = ''
if command.deployment then
  redis.call('HSETNX', head_key, 'deployment', command.deployment)
  deployment = redis.call('HGET', head_key, 'deployment')
end

local verdict, through, entries = 'continue', place(), {}
if command.gen then
  verdict = decide_resume(command.gen, command.seq)
  if verdict == 'continue' then
    local from = '(' .. text(command.gen) .. '-' .. text(command.seq)
    entries = redis.call('XRANGE', log_key, from, '+', 'COUNT', command.limit)
    if #entries == command.limit then
      through = entries[#entries][1]
    end
  end
end
local stored = redis.call('HMGET', head_key, 'incident_rank', 'incident', 'amax', 'probe')
local rank, mode = stored[1] or '0', stored[2] or ''
if command.incident and command.incident.rank > tonumber(rank) then
  rank, mode = text(command.incident.rank), command.incident.mode
  redis.call('HSET', head_key, 'incident_rank', rank, 'incident', mode)
  if mode == '' then
    redis.call('HDEL', head_key, 'incident')
  end
end
local ends_at, incident = string.match(mode, '^(%d+) (.*)$')
local left = ends_at and tonumber(ends_at) - now or 0
return {
  'PULLED', place(), verdict, through, deployment, entries,
  left > 0 and text(left) .. ' ' .. incident or '', head.rid, found,
  rank, mode, stored[3] or '0', data_until, stored[4] or '0',
}
