#!lua flags=allow-oom
-- vote_primary: records a probe or a vote, and reports the latest probe that a majority answered.
--
-- KEYS[1]  head
-- ARGV[1]  JSON: empty for a probe. A vote has voter (0 to 2); generation and answer (the latest
--          probe that the voter has read in that generation); elected (the latest election that it
--          has on disk); journal and started (the voter's journal id and start time);
--          claim (optional: a probe of its own, to take over the name); since and loss (when its
--          journal began and last lost an event); and consents (to a failback). With restore alone,
--          it makes the current generation the election, if there was one, and frees the names
--
-- Returns {status, generation, the latest probe, the latest probe that two voters answered in this
-- generation, the log's election, the time of the name's latest vote, the time until which both
-- other voters have voted (0 if one has stopped), what a failback waits for, and the time of the
-- latest majority if the log has missed an election}
--   "PROBED", "VOTED"
--   "OUTDATED"    the log is in another generation
--   "SUPERSEDED"  the voter knows of a later election on another primary
--   "TAKEN"       another process holds the name. The call counts as a probe
--
-- docs/protocol/votes.md has the rules, and docs/internals/stored-fields.md the fields.

-- luacheck: globals cutoffs head_changes
-- luacheck: read globals head head_key info_field load_head now refuse_history
-- luacheck: read globals replication_id text

-- @include lib/base.lua

local command = cjson.decode(ARGV[1])

-- @include lib/log.lua

local WINDOW_MS = 5000
-- A journal's times come from another clock.
local CLOCK_TOLERANCE_MS = 2000

local function parse(field)
  local stored = cutoffs[field]
  return stored and cjson.decode(stored) or nil
end

-- Numbers are stored as strings, because cjson keeps only 14 digits.
local function store(field, value)
  cutoffs[field] = cjson.encode(value)
  redis.call('HSET', head_key, field, cutoffs[field])
end

-- Returns the vote or presence in a field, if it is from this generation.
local function current(field)
  local record = parse(field)
  return record and tonumber(record.generation) == head.gen and record or nil
end

local function answer_of(record)
  return record and tonumber(record.answer) or 0
end

-- A probe's number also follows the time, so that older data does not make numbers repeat.
local function probe()
  head_changes.probe = math.max(tonumber(cutoffs.probe or 0) + 1, now * 1000)
end

-- A restart from an RDB file sets a former replication id too, but has received nothing.
local function was_promoted()
  local former = info_field(redis.call('INFO', 'replication'), 'master_replid2:')
  return string.find(former or '', '[^0]')
    and info_field(redis.call('INFO', 'stats'), 'total_net_repl_input_bytes:') ~= '0'
end

-- Returns this node's election, or nil if it has had none since it was created or promoted.
local function read_election()
  local election = parse('elected')
  if election and (election.rid == head.rid or not was_promoted()) then
    return tonumber(election.generation)
  end
  return nil
end

-- Stores an election once two voters have voted. A log that never had one is no successor, so it
-- takes the voters' number and supersedes no other primary.
local function elect(votes)
  if #votes < 2 then
    return nil
  end
  local known = 0
  for _, record in ipairs(votes) do
    known = math.max(known, tonumber(record.elected))
  end
  local elected = not cutoffs.elected and known > 0 and known or head.gen
  store('elected', { generation = text(elected), rid = head.rid })
  return elected
end

-- True if both other voters have answered the claim, and the holder has not.
local function is_claim_granted(holder)
  local present = 0
  for voter = 0, 2 do
    local answer = math.max(answer_of(current('vote:' .. voter)), answer_of(current('seen:' .. voter)))
    present = present + (voter ~= command.voter and answer >= command.claim and 1 or 0)
  end
  return present == 2 and answer_of(holder) < command.claim
end

local function may_vote(holder)
  return not holder
    or holder.journal == command.journal and tonumber(holder.started) <= command.started
    or command.claim and is_claim_granted(holder)
end

local function vote(holder, elected)
  if command.generation ~= head.gen then
    return 'OUTDATED'
  end
  if elected and elected < command.elected then
    return 'SUPERSEDED'
  end
  local record = { generation = text(head.gen), answer = text(command.answer), elected = text(command.elected) }
  if not may_vote(holder) then
    store('seen:' .. command.voter, record)
    probe()
    return 'TAKEN'
  end
  record.at, record.journal, record.started = text(now), command.journal, text(command.started)
  store('vote:' .. command.voter, record)
  return 'VOTED'
end

-- Returns the times of the latest votes, oldest first, without that of one voter.
local function vote_times(except)
  local times = {}
  for voter = 0, 2 do
    times[#times + 1] = voter ~= except and tonumber((parse('vote:' .. voter) or {}).at or 0) or nil
  end
  table.sort(times)
  return times
end

-- Returns the recent statements on a failback by the others, if any voter knows of a later election.
local function read_statements(elected)
  local statements, is_superseded = {}, command.elected > elected
  for voter = 0, 2 do
    local record = voter ~= command.voter and current('failback:' .. voter)
    if record and now - tonumber(record.at) <= WINDOW_MS then
      statements[#statements + 1] = record
      is_superseded = is_superseded or tonumber(record.elected) > elected
    end
  end
  return is_superseded and statements
end

-- Stores this voter's statement. Returns what a failback still waits for, or nil.
local function try_failback(others, holder, majority_at)
  local own = {
    generation = text(head.gen), elected = text(command.elected), at = text(now), consents = command.consents,
    intact = command.loss <= majority_at,
    older = holder and command.journal == holder.journal and command.since <= majority_at + CLOCK_TOLERANCE_MS,
  }
  store('failback:' .. command.voter, own)
  local function count(flag)
    local total = 0
    for _, record in ipairs({ own, unpack(others) }) do
      total = total + (record[flag] and 1 or 0)
    end
    return total
  end
  if #others < 2 then
    return 'VOTERS'
  elseif count('intact') < 3 or count('older') < 2 then
    return 'JOURNALS'
  end
  return count('consents') < 3 and 'CONSENT' or nil
end

load_head({
  'probe', 'elected', 'vote:0', 'vote:1', 'vote:2', 'seen:0', 'seen:1', 'seen:2',
  'failback:0', 'failback:1', 'failback:2',
})
-- Unlike `require_same_run`, this lets the vote go on while the slot is migrating.
if head.rid ~= replication_id() then
  refuse_history()
end
if command.restore then
  if cutoffs.elected then
    store('elected', { generation = text(head.gen), rid = head.rid })
  end
  return redis.call('HDEL', head_key, 'vote:0', 'vote:1', 'vote:2')
end
local status, holder, elected = 'PROBED', nil, read_election()
local others_at, majority_at, obstacle = 0, 0, nil
if command.voter then
  holder = parse('vote:' .. command.voter)
  local statements = elected and command.generation == head.gen and read_statements(elected)
  if statements then
    -- Superseded voters store no vote, so this time does not move, unlike the partition's.
    majority_at = vote_times()[2]
    obstacle = try_failback(statements, holder, majority_at)
    if not obstacle then
      elected = head.gen
      store('elected', { generation = text(elected), rid = head.rid })
    end
  elseif not elected and cutoffs.elected and tonumber(parse('elected').generation) < command.elected then
    -- A promoted node that missed an election needs no failback, but has lost as much.
    majority_at = vote_times()[2]
  end
  status = vote(holder, elected)
  others_at = status == 'TAKEN' and vote_times(command.voter)[1] or 0
else
  probe()
end
local votes, answers = {}, { 0, 0, 0 }
for voter = 0, 2 do
  votes[#votes + 1] = current('vote:' .. voter)
end
elected = elected or elect(votes)
-- An answer counts only once its voter will refuse the primaries that this one superseded.
for position, record in ipairs(votes) do
  if elected and tonumber(record.elected) >= elected then
    answers[position] = answer_of(record)
  end
end
table.sort(answers)
return {
  status, text(head.gen), head_changes.probe and text(head_changes.probe) or cutoffs.probe or '0',
  text(answers[2]), text(elected or 0), holder and holder.at or '0',
  text(now - others_at <= WINDOW_MS and others_at or 0), obstacle or '', text(majority_at),
}
