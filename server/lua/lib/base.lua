-- The base of every script: the keys of its partition, its time, its head.
--
-- KEYS[1] is the head in every script. All keys of a partition begin with the
-- head's name less its last word, so they share its hash tag and its slot.
--
-- The last three arguments are the same in every script, and no header lists them:
-- what the calling replica was told before of this partition. They are taken off here.
--   floor     the earliest that the partition's time can be, in ms
--   gen, seq  the latest place of the log
--
-- `script-loader.ts` makes a function of the rest of each script and hands its outcome to
-- `told`, so that every reply tells the time and the place of the log, a refusal too.

local head_key = KEYS[1]
local prefix = string.sub(head_key, 1, -5)

-- On Redis Enterprise, a JSON object follows them (lib/enterprise.lua).
local enterprise = string.byte(ARGV[#ARGV]) == 123 and cjson.decode(table.remove(ARGV))
local last = #ARGV
local floor, known_gen, known_seq = ARGV[last - 2] + 0, ARGV[last - 1] + 0, ARGV[last] + 0
ARGV[last - 2], ARGV[last - 1], ARGV[last] = nil, nil, nil

local head = { now = 0 }
-- The partition's time, and the machine's clock, in ms.
local now, clock
-- An instant up to which this script answered as if it had passed.
local passed = 0
local may_write = true
-- The bytes of session data that this script may still read. A script that can leave sessions to
-- its next call stops once they are used up, so it always handles at least one.
local bytes_left = 1048576
-- The events that this script appended or confirmed, as XRANGE gives them.
local appended = {}
-- Functions that write what a library has gathered, after the script has its reply or its error.
local last_steps = {}

-- Fields of the head that were read, by name; false where there is none. Most are cutoffs.
local cutoffs = {}
-- The new values of the head's numeric fields, by name. One HSET writes them after the script.
local head_changes = {}

local function index_key(subject)
  return prefix .. 'u:' .. subject
end

-- The numbers that were written as text: a script writes the same few again and again.
local texts

-- Writes a whole number as text. `tostring` and `..` write 1.76e+15 for a generation. '%d' is
-- quicker than '%.0f', but has 32 bits on some machines, where it writes 11 characters at most.
local function text(number)
  -- Nine entries allocate sixteen slots, which is cheaper than growing the table step by step.
  texts = texts or { [0] = '0', [1] = '1', [2] = '2', [3] = '3', [4] = '4', [5] = '5', [6] = '6', [7] = '7', [8] = '8' }
  local written = texts[number]
  if written then
    return written
  elseif number % 1 ~= 0 or number < 0 or number > 2 ^ 52 then
    return string.format('%.0f', number)
  end
  written = string.format('%d', number)
  if number >= 2 ^ 31 and #written <= 11 then
    written = string.format('%.0f', number)
  end
  texts[number] = written
  return written
end

-- Returns a numeric field of the head, with this script's changes; nil if it is missing. It needs no
-- command for a field that was passed to `load_head`.
local function head_number(field)
  local value = head_changes[field] or cutoffs[field]
  if value == nil then
    value = redis.call('HGET', head_key, field)
    cutoffs[field] = value
  end
  return value and value + 0 or nil
end

local function add_to_head(field, change)
  local sum = (head_number(field) or 0) + change
  head_changes[field] = sum
  return sum
end

-- Returns the message of an error that `pcall` caught, which is a table or a string.
local function error_message(failure)
  return type(failure) == 'table' and failure.err or tostring(failure)
end

-- Reads the digits of a field of INFO; `label` ends with the colon. A pattern that has to search
-- for the label takes longer than INFO itself.
local function info_field(info, label)
  local _, colon = string.find(info, label, 1, true)
  return colon and string.match(info, '^%x+', colon + 1)
end

-- Refuses the script while its slot of the cluster is being moved away. Redis would stop it at
-- the first key that is on the other node, or in none, and leave what it has written by then. So a
-- script that writes more than its KEYS calls this before its first write. No node ever has the
-- key that is asked for: that alone tells, whatever has moved already.
local function refuse_moving_slot()
  local found = redis.pcall('EXISTS', prefix .. 'moving')
  if type(found) == 'table' then
    local is_moving = string.find(found.err, 'non local key', 1, true)
    error(is_moving and { err = 'TRYAGAIN the slot of the partition is being moved' } or found)
  end
end

-- Splits a revision. This is on the hot path: a pattern takes longer.
local function parse_revision(revision)
  local dash = string.find(revision, '-', 1, true)
  return tonumber(string.sub(revision, 1, dash - 1)), tonumber(string.sub(revision, dash + 1))
end

local function is_before(gen, seq, other_gen, other_seq)
  return gen < other_gen or (gen == other_gen and seq < other_seq)
end

-- Reads the head and the cutoff fields named, in one call, and sets `now`, which
-- never goes back: TIME follows the machine's clock, and that may be set back.
local function load_head(fields)
  local values = redis.call('HMGET', head_key, 'gen', 'seq', 'now', 'rid', 'lmax', unpack(fields))
  local time = redis.call('TIME')
  clock = time[1] * 1000 + math.floor(time[2] / 1000)
  head = {
    gen = values[1] and values[1] + 0 or nil,
    seq = values[2] and values[2] + 0 or nil,
    rid = values[4],
    lmax = values[5] or '0',
    now = (values[3] or 0) + 0,
  }
  now = math.max(clock, head.now, floor)
  for index = 1, #fields do
    cutoffs[fields[index]] = values[index + 5]
  end
end

-- True if the log ends before the place that the calling replica has seen.
local function is_older_than_known()
  return is_before(head.gen, head.seq, known_gen, known_seq)
end

-- Refuses a history that the calling replica has not opened. It pulls, and says again what was
-- lost, before it is answered.
local function refuse_history()
  error({ err = 'CLOSED the partition has another history than before' })
end

-- Reads the head and refuses where it is missing or older than what was seen: the data went away
-- under an open partition (FLUSHALL), or other data took its place (RESTORE). And it refuses where
-- another replica has opened a generation: what this one saw may be missing there.
local function require_head(fields)
  load_head(fields)
  if head.gen ~= known_gen or is_older_than_known() then
    refuse_history()
  end
end

-- Keeps the time, where what is kept is older by more than that.
local function keep_time(age)
  if now - head.now > age then
    head_changes.now, head.now = now, now
  end
end

-- Returns the newest entry of the log up to a revision. Its first two fields are its time and its id.
local function newest_entry(revision)
  return redis.call('XREVRANGE', prefix .. 'log', revision, '-', 'COUNT', 1)[1]
end

-- Wraps a script's reply. A deadline that was told as passed has to stay so for every replica,
-- also for one that starts just now and was told nothing. After the reply come the events that
-- the script appended or confirmed, if any: the calling replica has to remember them.
-- What was gathered is written after an error too, because the writes before the error remain.
local function told(ok, reply)
  if ok and may_write and passed > head.now then
    keep_time(0)
  end
  if next(head_changes) then
    local fields, length = {}, 0
    for field, value in pairs(head_changes) do
      fields[length + 1], fields[length + 2], length = field, text(value), length + 2
    end
    redis.call('HSET', head_key, unpack(fields))
  end
  for position = 1, #last_steps do
    last_steps[position]()
  end
  if not ok then
    error({ err = error_message(reply) })
  end
  local envelope = { now or false, head.gen or false, head.seq or false, reply or false, appended[1] and appended }
  if enterprise and enterprise.observed then
    local entry = newest_entry('+')
    return { envelope, entry and entry[2][2] + 0 or 0 }
  end
  return envelope
end
