-- Resume: going on in the log after a position, without a gap. The memory store's twin is
-- server/src/session/rules/resume.ts, which gives the reasons; test/contract/rules/resume.ts
-- holds both to the same rows.
--
-- A position of an earlier generation is followed over the forks since. It can go on
-- where each of them happened at or after it.

-- True if the log still has the event at a place, which has been in it.
local function is_retained(gen, seq)
  local first = redis.call('XRANGE', log_key, '-', '+', 'COUNT', 1)[1]
  if not first then
    return false
  end
  local first_gen, first_seq = parse_revision(first[1])
  return not is_before(gen, seq, first_gen, first_seq)
end

-- Judges a generation that this history knows no fork of: it is older than all of the
-- history, or it was opened on a history that is gone.
local function judge_unknown(gen)
  local oldest = tonumber(redis.call('HGET', head_key, 'fork:first') or nil)
  return oldest and gen > oldest and 'history-forked' or 'too-old'
end

-- Returns 'continue', 'too-old', 'history-forked' or 'behind'.
local function decide_resume(gen, seq)
  if is_before(head.gen, head.seq, gen, seq) then
    return 'behind'
  end
  for _ = 0, forks_limit do
    if gen == head.gen then
      return (seq == head.seq or is_retained(gen, seq + 1)) and 'continue' or 'too-old'
    end
    local fork = redis.call('HGET', head_key, 'fork:' .. text(gen))
    if not fork then
      return judge_unknown(gen)
    end
    if gen <= (head_number('reused') or 0) then
      return 'history-forked'
    end
    local last, next_gen = string.match(fork, '^(%d+):(%d+)$')
    if seq > tonumber(last) then
      return 'history-forked'
    end
    if seq < tonumber(last) then
      return is_retained(gen, seq + 1) and 'continue' or 'too-old'
    end
    gen, seq = tonumber(next_gen), 0
  end
  return 'too-old'
end
