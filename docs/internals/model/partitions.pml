/*
 * Partitioned tables, part 1: how batches are committed, released and read.
 * replicas.pml is part 2, and covers catch-up and the loss of a node. `make model` checks both.
 * Each BUG_ macro plants one bug, which Spin must find. Scripts/model.sh lists them and the bounds.
 *
 * The protocol
 *
 *   The root is the Raft group that orders all writes. A shard is a Raft group that is only a log.
 *   The node that a client calls is the gateway. To write a batch, the gateway
 *
 *     1. notes a term of the root in which it knows a leader;
 *     2. parks the batch: it appends one piece to each shard, and waits until all are committed;
 *     3. sends the root's leader a record with that term and with links to the pieces.
 *
 *   The leader appends the record only if the term is its own and every link is above its floor for
 *   that shard. Otherwise the gateway starts again. Every node applies the root's log in order, and
 *   takes each record's rows from the linked pieces.
 *
 *   The leader also appends release entries, which raise its floors to commit indexes of the shards.
 *   Nodes then discard the pieces up to those floors, including the abandoned ones. A new leader's
 *   floors are 0. That is safe because a piece that is parked after the leader's election is above
 *   every floor that the leader has inherited.
 *
 * Properties
 *
 *   linksAreAboveFloors  No committed record links at or below the floors of an earlier release
 *                        entry. replicas.pml relies on this.
 *   piecesAreKept        A node never has to apply a record whose piece it has discarded.
 *   batchesApplyOnce     A session's batch takes effect once, however often the client retries it.
 *   readsAreWhole        A read sees each batch in all shards or in none.
 *   readsAreCurrent      A read sees every batch that was acknowledged, or seen by another read,
 *                        before it began.
 *
 * Abstractions
 *
 *   - Raft is assumed to be correct. The root has one log per term, that of the term's leader. A
 *     deposed leader continues to append, and a later leader may inherit those entries.
 *   - A shard is its commit index, and a piece commits in one step. replicas.pml covers pieces that
 *     are not yet committed.
 *   - One replica stands for any node. It applies at any speed, and discards pieces as soon as it
 *     applies a release entry, which is earlier than a real node does.
 *   - A batch counts as acknowledged, and as visible on some other node, as soon as its record is
 *     committed, the earliest possible time.
 *   - A delayed message is a gateway that stalls before its next step. A lost message or response
 *     is a gateway that starts again. The grace period of a release can have any length.
 *   - There is one session, whose client sends a batch after the previous one is acknowledged.
 *     Stream order, `unchanged_since` and inserts are checks of the root's state machine, and do
 *     not depend on this protocol.
 */

#ifndef SHARDS
#define SHARDS 2
#endif
#ifndef GATEWAYS
#define GATEWAYS 2
#endif
#ifndef BATCHES
#define BATCHES 2
#endif
#ifndef PIECES
#define PIECES 2 /* entries of each shard */
#endif
#ifndef ENTRIES
#define ENTRIES 3 /* entries of the root */
#endif
#ifndef TERMS
#define TERMS 2 /* terms of the root */
#endif
#ifndef READERS
#define READERS 0
#endif

#include "check.pml"
mtype = { linksAreAboveFloors, piecesAreKept, batchesApplyOnce, readsAreWhole, readsAreCurrent };

/* Scratch variables, which have no meaning between steps. */
hidden byte i, k, t;

typedef Entry {
    byte batch;        /* a record's sequence number in the session; 0 for a release entry */
    byte index[SHARDS] /* a record's links, or a release entry's floors */
};

typedef Leader {
    bool isActive; /* elected, and no later leader has committed anything */
    byte length;
    Entry log[ENTRIES];
    byte floor[SHARDS]
};

Leader leader[TERMS];
byte term;       /* the latest term that has a leader; terms start at 0 */
byte rootCommit; /* the number of committed entries, which every active leader has */
byte shardCommit[SHARDS];
byte acknowledged; /* the session's latest acknowledged batch */

#define committed(position) leader[term].log[position]

/* The replica. */
byte applied;
byte sessionSequence;
byte discarded[SHARDS];
typedef Rows { byte copies[BATCHES + 1] };
Rows table[SHARDS];

/* Gateways. */

#ifdef BUG_TERM_BEFORE_ELECTION
#define isKnownTerm(candidate) (candidate <= term + 1)
#else
#define isKnownTerm(candidate) (candidate <= term)
#endif
#ifdef BUG_NO_TERM_CHECK
#define termMatches(receiver) true
#else
#define termMatches(receiver) (receiver == notedTerm)
#endif
#ifdef BUG_NO_FLOOR_CHECK
#define isAboveFloor(receiver, s) true
#else
#define isAboveFloor(receiver, s) (link[s] > leader[receiver].floor[s])
#endif
#if SHARDS > 2
#error "the guards handle one or two shards"
#endif
#define LAST (SHARDS - 1)

#define accepts(receiver) \
    (leader[receiver].isActive && leader[receiver].length < ENTRIES && termMatches(receiver) \
     && isAboveFloor(receiver, 0) && isAboveFloor(receiver, LAST))

inline forget() {
    batch = 0;
    notedTerm = 0;
    for (k : 0 .. LAST) { link[k] = 0 }
    skip
}

inline park(s) {
    shardCommit[s]++;
    link[s] = shardCommit[s];
    printf("gateway %d parks a piece at index %d of shard %d\n", _pid, link[s], s)
}

#ifdef BUG_TERM_AFTER_PARKING
#define mayNoteTerm true
#else
#define mayNoteTerm (link[0] == 0 && link[LAST] == 0)
#endif

/*
 * Gateways can stall between any two steps, so the client's retry of a batch can run on one gateway
 * while its first attempt is still in progress on another.
 */
active [GATEWAYS] proctype Gateway() {
    byte batch, notedTerm, link[SHARDS], choice;
    do
    /* A request arrives: the client's current batch, or a delayed retry of the previous one. */
    :: atomic {
        mayNoteTerm;
        select (choice : 0 .. TERMS - 1);
        if
        :: isKnownTerm(choice) ->
            notedTerm = choice;
            if
            :: batch == 0 && acknowledged < BATCHES -> batch = acknowledged + 1
            :: batch == 0 && acknowledged > 0 -> batch = acknowledged
            :: batch != 0
            fi;
            printf("gateway %d has batch %d and notes term %d\n", _pid, batch, notedTerm)
        :: else
        fi;
        choice = 0
    }
    /* Parking again in the same shard abandons the previous piece. */
    :: d_step { batch != 0 && shardCommit[0] < PIECES -> park(0) }
#if SHARDS > 1
    :: d_step { batch != 0 && shardCommit[1] < PIECES -> park(1) }
#endif
    /* The record reaches the leader of any term. */
    :: atomic {
        link[0] != 0 && link[LAST] != 0;
        select (choice : 0 .. TERMS - 1);
        if
        :: d_step {
            accepts(choice);
            i = leader[choice].length;
            leader[choice].length++;
            leader[choice].log[i].batch = batch;
            for (k : 0 .. LAST) { leader[choice].log[i].index[k] = link[k] }
            printf("leader %d appends the record of gateway %d\n", choice, _pid);
            forget()
        }
        :: else
        fi;
        choice = 0
    }
    /* The gateway crashes, times out or is refused. */
    :: d_step { batch != 0 -> forget() }
    od
}

/* The root. */

inline checkLinks(position) {
    for (i : 0 .. position - 1) {
        for (k : 0 .. LAST) {
            check(linksAreAboveFloors,
                  committed(i).batch != 0 || committed(position).index[k] > committed(i).index[k])
        }
    }
}

inline clear(old) {
    leader[old].isActive = false;
    leader[old].length = 0;
    for (k : 0 .. LAST) {
        leader[old].floor[k] = 0;
        for (i : 0 .. ENTRIES - 1) {
            leader[old].log[i].batch = 0;
            leader[old].log[i].index[k] = 0
        }
    }
}

#define canRelease(s, index) (leader[source].floor[s] <= index && index <= shardCommit[s])

active proctype Root() {
    byte source, kept, first, last;
    leader[0].isActive = true;
    do
    /* The latest leader commits an entry. No log of an earlier term can win an election after that. */
    :: d_step {
        rootCommit < leader[term].length;
        printf("leader %d commits entry %d\n", term, rootCommit + 1);
        if
        :: committed(rootCommit).batch != 0 -> checkLinks(rootCommit)
        :: else
        fi;
        if
        :: committed(rootCommit).batch > acknowledged -> acknowledged = committed(rootCommit).batch
        :: else
        fi;
        rootCommit++;
        for (t : 0 .. term - 1) { clear(t) }
        skip
    }
    /* Any active leader appends a release entry, and raises its floors. */
    :: atomic {
        select (source : 0 .. TERMS - 1);
        select (first : 0 .. PIECES);
#if SHARDS > 1
        select (last : 0 .. PIECES);
#else
        last = first;
#endif
        if
        :: d_step {
            (leader[source].isActive && leader[source].length < ENTRIES && first + last > 0
             && canRelease(0, first) && canRelease(LAST, last));
            i = leader[source].length;
            leader[source].length++;
            leader[source].log[i].index[0] = first;
            leader[source].log[i].index[LAST] = last;
            leader[source].floor[0] = first;
            leader[source].floor[LAST] = last;
            printf("leader %d appends a release entry with floors %d and %d\n", source, first, last)
        }
        :: else
        fi;
        source = 0; first = 0; last = 0
    }
    /* A new leader inherits the committed entries, and any number of one leader's later entries. */
    :: atomic {
        term + 1 < TERMS;
        select (source : 0 .. TERMS - 1);
        select (kept : 0 .. ENTRIES);
        if
        :: d_step {
            leader[source].isActive && rootCommit <= kept && kept <= leader[source].length;
            term++;
            leader[term].isActive = true;
            leader[term].length = kept;
            for (i : 0 .. kept - 1) {
                leader[term].log[i].batch = leader[source].log[i].batch;
                for (k : 0 .. LAST) { leader[term].log[i].index[k] = leader[source].log[i].index[k] }
            }
            printf("leader %d is elected with %d entries of leader %d\n", term, kept, source)
        }
        :: else
        fi;
        source = 0; kept = 0
    }
    od
}

/* Applying. */

#ifdef BUG_NO_SESSION_CHECK
#define isRetry(batch) false
#else
#define isRetry(batch) (batch <= sessionSequence)
#endif

active proctype Replica() {
    do
    :: d_step {
        applied < rootCommit;
        printf("the replica applies entry %d\n", applied + 1);
        t = committed(applied).batch;
        for (k : 0 .. LAST) {
            i = committed(applied).index[k];
            if
            :: t == 0 -> discarded[k] = (i > discarded[k] -> i : discarded[k])
            :: else ->
                check(piecesAreKept, i > discarded[k]);
                table[k].copies[t] = table[k].copies[t] + !isRetry(t);
                check(batchesApplyOnce, table[k].copies[t] == 1)
            fi
        }
        sessionSequence = (t > sessionSequence -> t : sessionSequence);
        applied++
    }
    od
}

/* Reading. */

inline capture(s) {
    for (i : 1 .. BATCHES) { seen[s] = seen[s] | (table[s].copies[i] != 0) << i }
    skip
}

#if READERS > 0
active [READERS] proctype Reader() {
    byte required, readIndex, seen[SHARDS];
    required = acknowledged;
#ifdef BUG_NO_READ_INDEX
    readIndex = applied;
#else
    readIndex = rootCommit;
#endif
    applied >= readIndex;
#ifdef BUG_CAPTURE_PER_SHARD
    d_step { capture(0) }
    d_step { capture(LAST) }
#else
    d_step { capture(0); capture(LAST) }
#endif
    d_step {
        check(readsAreWhole, seen[0] == seen[LAST]);
        for (i : 1 .. required) { check(readsAreCurrent, seen[0] >> i & 1) }
        required = 0; readIndex = 0; seen[0] = 0; seen[LAST] = 0
    }
}
#endif
