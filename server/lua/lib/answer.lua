-- Answers tokens, for validate_session and validate_readonly.
--
-- A reply is one string: outcome, flags (1 authenticated_at, 2 grace, 4 end; 8, 16
-- and 32 are warnings for ip, agent and device; 64 the two numbers of the token family;
-- 128 the ms for which a followed session can still be recovered),
-- the head's two numbers, the values that the flags announce, and for VALID `touch_due_in` and the packed
-- record. Outcome 255 has no more
-- than its header: the log ends before the revision that the caller has seen.

local BEHIND = 255
local touched = false

local function header(outcome, flags)
  return struct.pack('<BBdd', outcome, flags, head.gen, head.seq)
end

local function refuse(outcome, e)
  if e then
    return header(outcome_code(outcome), 4) .. pack_end(e)
  end
  return header(outcome_code(outcome), 0)
end

-- True if the log has not reached `revision`.
local function is_behind(revision)
  local gen, seq = parse_revision(revision)
  return is_before(head.gen, head.seq, gen, seq)
end

-- True if the session's client is of the audience, or there is no audience.
local function is_meant_for(s, audience)
  for _, client in ipairs(audience) do
    if client == s.client then
      return true
    end
  end
  return #audience == 0
end

-- Packs the reply to a token; a VALID one counts as a use where `touch` is true. The
-- order of the checks is the contract's. `options` is nil or a table of `audience`,
-- `binding`, `requirements`, `revision`, which the log must have reached, and `family`, which is
-- asked about instead of the digest, each optional.
local function answer(s, digest, tenant, touch, options)
  if options and options.revision and is_behind(options.revision) then
    return header(BEHIND, 0)
  end
  if not s or s.tenant ~= tenant then
    return refuse('not-found')
  end
  local family = find_family(s)
  local kind, left
  if options and options.family then
    kind = options.family == family and 'current' or 'retired'
  else
    kind, left = find_token(s, digest)
  end
  if kind == 'unknown' or (options and options.audience and not is_meant_for(s, options.audience)) then
    return refuse('not-found')
  end
  local e = judge(s)
  if e and e.outcome == 'expired-idle' and options and options.family then
    local window = tonumber(redis.call('HGET', s.key, 'window') or 0)
    local recoverable_for = math.min(e.at + window, s.absolute) - now
    if recoverable_for > 0 then
      return header(outcome_code(e.outcome), 4 + 128) .. pack_end(e) .. struct.pack('<d', recoverable_for)
    end
  end
  if e then
    return refuse(e.outcome, e)
  end
  if kind == 'retired' then
    return refuse('rotated')
  end
  local flags = 0
  if options and options.binding then
    local mismatch, warnings = evaluate_binding(s, options.binding)
    if mismatch then
      return refuse('binding-mismatch')
    end
    flags = warnings
  end
  local lacking = options and options.requirements and evaluate_requirements(s, options.requirements)
  if lacking then
    return refuse(lacking)
  end
  if touch then
    touched = record_use(s, now) or touched
  end
  flags = flags + (s.auth and 1 or 0) + (kind == 'previous' and 2 or 0) + (family and 64 or 0)
  return header(0, flags) .. (s.auth and struct.pack('<d', s.auth) or '')
    .. (kind == 'previous' and struct.pack('<d', left) or '')
    .. (family and struct.pack('<dd', parse_revision(family)) or '')
    .. struct.pack('<d', touch_due_in(s, touch)) .. pack_record(s, nil)
end

-- Answers the questions behind those that `replies` has, and returns all replies. If the list is
-- short, the caller sends the remaining requests again.
local function answer_rest(replies, options)
  for _, reply in ipairs(replies) do bytes_left = bytes_left - #reply end
  for position = #replies + 1, #KEYS - 1 do
    local s = load_session(KEYS[position + 1])
    local fields = s and cutoff_fields(s) or {}
    if not now then
      require_head(fields)
    elseif s then
      for index, value in ipairs(redis.call('HMGET', head_key, unpack(fields))) do
        cutoffs[fields[index]] = value
      end
    end
    local digest, tenant, touch = struct.unpack('c64c22c1', ARGV[1], 87 * position - 86)
    replies[position] = answer(s, digest, tenant, may_write and touch == '1', options and options[tostring(position)])
    if bytes_left <= 0 then break end
  end
  if touched then
    redis.call('HSET', head_key, 'now', text(now))
  end
  return replies
end
