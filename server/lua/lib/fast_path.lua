-- The fast path of validate_session: a live session, asked for with its current token and no options.
--
-- It can say VALID and nothing else. At the first question that is anything else it stops, and
-- lib/answer.lua answers that one and those behind it. test/redis/fast-path.redis.test.ts compares
-- the replies and the writes of both on random records, byte for byte.
--
-- Redis makes every function of a script anew at each run. So this stands before all libraries and
-- defines none. Texts are compared as texts, equal ones are read as a number once, and `+ 0` reads
-- one where `tonumber` would read it twice.

do
  local call, pack, sub, KEYS, ARGV = redis.call, struct.pack, string.sub, KEYS, ARGV
  local head_key, questions = KEYS[1], #KEYS - 1
  local head, head_gen, head_seq, now, client, is_time_kept
  local unread = 1048576 -- `bytes_left` of lib/base.lua
  for position = 1, questions do
    if options and options[tostring(position)] then break end
    local key = KEYS[position + 1]
    local state, token, tenant, own_client, subject, issued, created, absolute, idle, last, interval, version,
      updated, auth, facts, family, uses = unpack(call('HMGET', key, 'state', 'token', 'tenant', 'client',
      'subject', 'issued', 'created', 'absolute', 'idle', 'last', 'touch', 'version', 'updated', 'auth', 'facts',
      'family', 'uses'))
    local asked_token, asked_tenant, touch = struct.unpack('c64c22c1', ARGV[1], 87 * position - 86)
    if state ~= 'A' or token ~= asked_token or tenant ~= asked_tenant then break end

    -- The head, as lib/base.lua requires it. A client's digest is of its tenant too, so sessions of
    -- one client differ in the cutoff of their subject alone.
    if own_client == client then
      head[9] = call('HGET', head_key, 'cut:s:' .. subject)
    else
      client = own_client
      head = call('HMGET', head_key, 'gen', 'seq', 'now', 'cut:a', 'cut:t:' .. tenant, 'cut:c:' .. client,
        'before:t:' .. tenant, 'before:c:' .. client, 'cut:s:' .. subject)
    end
    if not now then
      if head[1] ~= ARGV[#ARGV - 1] then break end
      head_gen, head_seq = head[1] + 0, head[2] + 0
      if head[2] ~= ARGV[#ARGV] and head_seq < ARGV[#ARGV] + 0 then break end
      local time = call('TIME')
      local micros = time[2] + 0
      now = math.max(time[1] * 1000 + (micros - micros % 1000) / 1000, head[3] or 0, ARGV[#ARGV - 2])
    end

    -- The deadlines of lib/liveness.lua.
    absolute, idle, last = absolute + 0, idle + 0, last + 0
    if now >= absolute or (idle > 0 and now >= last + idle) then break end

    -- The family of lib/token_family.lua. Most sessions still have the one that they began with.
    local dash = string.find(issued, '-', 1, true)
    local gen, seq = sub(issued, 1, dash - 1), sub(issued, dash + 1) + 0
    gen = gen == head[1] and head_gen or gen + 0
    local family_gen, family_seq = gen, seq
    if family ~= issued .. ' ' .. sub(token, 1, 16) then
      local of_gen, of_seq, of_token = string.match(family or '', '^(%d+)-(%d+) (.*)$')
      if of_token ~= sub(token, 1, 16) then break end
      family_gen, family_seq = of_gen + 0, of_seq + 0
    end

    -- The cutoffs of lib/cutoff.lua stay for long, so a session that came after them passes here.
    -- One that a cutoff has spared is for the other path.
    local is_in_doubt = false
    for field = 4, 9 do
      if head[field] then
        local cut_gen, cut_seq, instant = string.match(head[field], '^(%d+)-(%d+) (%S+)')
        cut_gen, cut_seq = cut_gen + 0, cut_seq + 0
        is_in_doubt = is_in_doubt or (instant ~= '-' and created + 0 < instant + 0)
          or gen < cut_gen or (gen == cut_gen and seq < cut_seq)
          or family_gen < cut_gen or (family_gen == cut_gen and family_seq < cut_seq)
          or call('HGET', key, 'issued_first')
      end
    end
    if is_in_doubt then break end

    interval = interval + 0
    if idle > 0 and idle / 4 < interval then interval = idle / 4 end
    if touch == '1' and now > last and now - last >= interval then
      local now_text = string.format('%.0f', now)
      last, uses = now, (uses or 0) + 1
      call('HSET', key, 'last', now_text, 'uses', uses)
      is_time_kept = is_time_kept or call('HSET', head_key, 'now', now_text)
    elseif subject == '' and touch == '1' and not uses then
      call('HSETNX', key, 'used', '1')
    end
    local due_in = last + interval - interval % 1 - now -- `touch_due_in` of lib/liveness.lua
    if due_in < 0 or (subject == '' and touch ~= '1' and not uses) then due_in = 0 end

    version = version == '1' and 1 or tonumber(version) or sub(version, 2) -- see lib/version.lua
    if updated == created then
      created = created + 0
      updated = created
    end
    if auth then
      replies[position] = pack('<BBddddddBdddddddddd', 0, 65, head_gen, head_seq, auth, family_gen, family_seq,
        due_in, 0, created, last, idle, absolute, updated, version, gen, seq, now, uses or 0) .. facts
    else
      replies[position] = pack('<BBdddddBdddddddddd', 0, 64, head_gen, head_seq, family_gen, family_seq,
        due_in, 0, created, last, idle, absolute, updated, version, gen, seq, now, uses or 0) .. facts
    end
    unread = unread - #facts
    if unread <= 0 then break end
  end
  if replies[questions] or unread <= 0 then
    return { now, head_gen, head_seq, replies }
  end
end
