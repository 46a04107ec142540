-- Replaces INFO on Redis Enterprise, which forbids it in scripts (docs/protocol/enterprise.md).
--
-- `enterprise` is the argument from connection/enterprise.ts, or false in other modes:
--   used, max  the memory in use at the instance's last reading, and the configured limit
--   charged    the head's field of that name, just before that reading
--   observed   `<revision> <time of its entry>` for each revision that a pull must verify. With this
--              field, any script returns {its usual reply, the time of the log's newest entry}
--   gap        for a pull, optional: the ms since the instance started or last had a gap in its pulls
--
-- Fields of the head:
--   charged      the estimated bytes of all writes that had to leave the memory reserve free
--   due, wait    the generation that a start or a gap has asked to end, and at what age in ms
--   reused       the latest generation in which a revision may have belonged to two events
--   fork:extra   the number of recorded forks beyond `fork:count`

-- luacheck: read globals enterprise head head_key clock text head_number add_to_head
-- luacheck: read globals parse_revision is_before newest_entry
-- luacheck: globals head_changes

-- Returns a section of INFO, or its fields that scripts need.
local function read_info(section)
  if not enterprise then
    return redis.call('INFO', section)
  elseif section ~= 'replication' then
    return 'used_memory:' .. text(enterprise.used) .. '\r\nmaxmemory:' .. text(enterprise.max)
  end
  -- If the real id is readable, instances in other modes use it, and both must agree.
  local info = redis.pcall('INFO', section)
  if type(info) == 'string' and string.find(info, 'master_replid:', 1, true) then
    return info
  elseif type(info) == 'table' and string.find(info.err, '[Uu]ser ') then
    error(info) -- An ACL denies it to this user alone.
  end
  -- The table's address usually differs between processes.
  return 'role:master\r\nmaster_replid:' .. redis.sha1hex(tostring(redis)) .. '\r\n'
end

-- Counts one write against the partition's sixteenth of the memory that was free below `share`.
-- Returns false if the writes of all instances since the reading have used that up.
local function charge_memory(share)
  -- A failover can take the count back, and the reading is then just as uncertain.
  local unmeasured = math.abs((head_number('charged') or 0) - enterprise.charged)
  if enterprise.used + 16 * unmeasured > enterprise.max * share then
    return false
  end
  local bytes = 0
  for _, argument in ipairs(ARGV) do
    bytes = bytes + #argument
  end
  -- It allows for indexes, history, the allocator's rounding and the copy on a Redis replica.
  return add_to_head('charged', 8192 + 3 * math.ceil(bytes / math.max(1, #KEYS - 1)))
end

-- True if the log may have other events than an instance saw up to `revision`. `entry` is the newest
-- entry up to there, and `time` is that of the one that the instance saw.
local function is_diverged(entry, revision, time)
  local gen, written = parse_revision(revision), entry[2][2] + 0
  -- A lost generation may have taken `reused` with it.
  if gen ~= head.gen and gen > (head_number('fork:first') or 0)
    and not redis.call('HGET', head_key, 'fork:' .. text(gen)) then
    return true
  end
  -- The replay has the last revision of a shorter log verified.
  local is_only_shorter = entry[1] ~= revision and written < time
  return written ~= time and not is_only_shorter
end

-- Returns true if the observed revisions show a loss that needs a new generation.
local function find_loss()
  local is_lost = false
  for revision, time in string.gmatch(enterprise.observed, '(%S+) (%d+)') do
    local entry = newest_entry(revision)
    if entry and is_diverged(entry, revision, time + 0) and parse_revision(entry[1]) > (head_number('reused') or 0) then
      is_lost, head_changes.reused = true, head.gen
    end
    is_lost = is_lost or is_before(head.gen, head.seq, parse_revision(revision))
  end
  return is_lost
end

-- Returns the age at which a request ends the generation. If requests keep following their own
-- generation within seconds, its refills probably cause them, so the wait doubles, up to an hour.
local function wait_for_request(requested_at_age)
  local fork = redis.call('HGET', head_key, 'fork:' .. text(head_number('due') or 0)) or ''
  local is_feedback = requested_at_age < 15000 and (head_number('due') == head.gen or fork:find(':' .. text(head.gen)))
  return is_feedback and math.min(2 * head_number('wait'), 3600000) or 60000
end

-- Returns true if a start or a gap has requested a new generation, and has waited long enough.
local function is_generation_due()
  local age = math.abs(clock - (head_number('opened') or 0))
  local wait = head_number('due') == head.gen and head_number('wait') or math.huge
  -- A generation from the last second of a gap will do, as after a failover that was noticed.
  local requested = enterprise.gap and age > enterprise.gap + 1000 and wait_for_request(age - enterprise.gap)
  if requested and requested < wait then
    wait, head_changes.wait, head_changes.due = requested, requested, head.gen
  end
  return age >= wait
end
