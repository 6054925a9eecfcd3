/*
 * Partitioned tables, part 2: how three nodes apply, snapshot, discard and catch up.
 * Read partitions.pml first. `make model` checks both models.
 *
 * Each BUG_ macro plants one bug, which Spin must find. Scripts/model.sh lists them and the bounds.
 *
 * This model assumes what partitions.pml establishes: no root entry links at or below the floors of
 * an earlier release entry. It adds each node's own copy of every log.
 *
 * Properties
 *
 *   batchesAreWhole      A node's tables contain exactly the batches up to its applied index, in
 *                        every shard. So a read on any node that has reached the read index sees
 *                        every acknowledged batch, and no part of any other.
 *   logIsReadable        A node has the pieces of every applied entry that its root log retains.
 *                        The archive reads those entries, and a restart applies them again.
 *   batchesSurvive       After the loss of any one node, every committed record and each of its
 *                        pieces is in a log or a root snapshot of another node.
 *   survivorsCatchUp     From every reachable state, after the loss of any one node or of none, and
 *                        under any leaders that Raft could elect, the remaining nodes apply every
 *                        committed batch. So no node waits for a piece that no longer exists.
 *   nothingStaysParked   After one more release entry, those nodes then discard every piece.
 *
 * Abstractions
 *
 *   - Raft is assumed to be correct. An entry commits in one step, on two nodes that have all
 *     earlier entries. Any node can send entries or a snapshot to any other at any time, which
 *     covers every sequence of elections, and deposed leaders.
 *   - The root's log has committed entries only. A shard can also have one uncommitted entry.
 *   - A batch counts as acknowledged as soon as its record is committed, the earliest possible time.
 *   - A lost node is one that takes no more steps, so the loss is needed only in `Recovery`.
 *   - Logs and snapshots are durable when written. A snapshot is checked and installed in one step,
 *     so an implementation must repeat the checks when it installs a delayed snapshot.
 *   - The membership is fixed. With -DWITNESS, node 2 is a witness, and has no limit on the bytes
 *     that it retains.
 */

#ifndef SHARDS
#define SHARDS 1
#endif
#ifndef PIECES
#define PIECES 2 /* entries of each shard */
#endif
#ifndef ENTRIES
#define ENTRIES 2 /* entries of the root, not counting the release entry of `Recovery` */
#endif
#ifndef SHARD_TERMS
#define SHARD_TERMS 1 /* with more than 1, a shard's uncommitted entry can be overwritten */
#endif

#define NODES 3
#define NOBODY NODES
#ifdef WITNESS
#define isWitness(n) ((n) == 2)
#else
#define isWitness(n) false
#endif

#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))

#include "check.pml"
mtype = { batchesAreWhole, logIsReadable, batchesSurvive, survivorsCatchUp, nothingStaysParked };

/* Scratch variables, which have no meaning between steps. */
hidden byte i, j, k, x, y, round, changed, expected, swapped;

/* The committed logs. Indexes start at 1. */

typedef Entry {
    byte link[SHARDS];     /* a record: the index of its piece in each shard; otherwise 0 */
    byte linkTerm[SHARDS];
    byte floor[SHARDS]     /* the floors of the latest release entry at or before this one */
};
Entry root[ENTRIES + 2];
byte rootCommit;

typedef Shard {
    byte commit;
    byte term;
    byte termAt[PIECES + 2];
    bool isLinked[PIECES + 2]
};
Shard shard[SHARDS];

#define isRecord(e) (root[e].link[0] != 0)

/* A node's log of a group contains the entries after `base`, through `end`. */

typedef Node {
    byte rootBase, rootEnd;
    byte applied, snapshot;
    byte rows[SHARDS];         /* bit e: the rows of the record at root index e */
    byte snapshotRows[SHARDS];
    byte base[SHARDS], end[SHARDS];
    byte tail[SHARDS]          /* 1 + the term of an uncommitted entry after `end`; otherwise 0 */
};
Node node[NODES];

bool isFinished;

#define canLeadRoot(n) (node[n].rootEnd == rootCommit)
#define canLeadShard(n, s) (node[n].end[s] == shard[s].commit)

/* Whether a node has the entry with the index and the term that record e links to. */
#define hasCommitted(n, e, s) \
    (node[n].base[s] < root[e].link[s] && root[e].link[s] <= node[n].end[s] \
     && shard[s].termAt[root[e].link[s]] == root[e].linkTerm[s])
#define tailIsAtLink(n, e, s) (node[n].tail[s] != 0 && root[e].link[s] == node[n].end[s] + 1)
#define hasPiece(n, e, s) \
    (hasCommitted(n, e, s) || tailIsAtLink(n, e, s) && node[n].tail[s] == 1 + root[e].linkTerm[s])

/* Applying. A witness only advances its position. */

#ifdef BUG_LINK_WITHOUT_TERM
#define findsPiece(n, e, s) (hasPiece(n, e, s) || tailIsAtLink(n, e, s))
#else
#define findsPiece(n, e, s) hasPiece(n, e, s)
#endif
#ifdef BUG_APPLY_WITH_ONE_PIECE
#define findsPieces(n, e) (findsPiece(n, e, 0) || findsPiece(n, e, SHARDS - 1))
#else
#define findsPieces(n, e) (findsPiece(n, e, 0) && findsPiece(n, e, SHARDS - 1))
#endif
#if SHARDS > 2
#error "findsPieces handles one or two shards"
#endif

#define canApply(n) \
    (node[n].applied < node[n].rootEnd \
     && (isWitness(n) || !isRecord(node[n].applied + 1) || findsPieces(n, node[n].applied + 1)))

inline apply(n) {
    node[n].applied++;
    for (k : 0 .. SHARDS - 1) {
        if
        :: !isWitness(n) && hasPiece(n, node[n].applied, k) ->
            node[n].rows[k] = node[n].rows[k] | 1 << node[n].applied
        :: else
        fi
    }
}

#define canSnapshot(n) (node[n].snapshot < node[n].applied)

inline takeSnapshot(n) {
    node[n].snapshot = node[n].applied;
    for (k : 0 .. SHARDS - 1) { node[n].snapshotRows[k] = node[n].rows[k] }
}

inline loadSnapshot(n) {
    node[n].applied = node[n].snapshot;
    for (k : 0 .. SHARDS - 1) { node[n].rows[k] = node[n].snapshotRows[k] }
}

/* The root's replication. A witness retains an entry until both full replicas have it. */

#define canTrimRoot(n) \
    (node[n].rootBase < node[n].snapshot \
     && (!isWitness(n) || node[n].rootBase < min(node[0].rootEnd, node[1].rootEnd)))

#define canCopyRoot(n, leader) \
    (node[leader].rootBase <= node[n].rootEnd && node[n].rootEnd < node[leader].rootEnd)

#define needsRootSnapshot(n, leader) (!isWitness(leader) && node[n].rootEnd < node[leader].rootBase)

/* Discards the root entries that the snapshot covers, and keeps the later ones. */
inline installRootSnapshot(n, source) {
    node[n].snapshot = node[source].snapshot;
    for (k : 0 .. SHARDS - 1) {
        node[n].snapshotRows[k] = (isWitness(n) -> 0 : node[source].snapshotRows[k])
    }
    loadSnapshot(n);
    node[n].rootBase = node[n].snapshot;
    node[n].rootEnd = max(node[n].rootEnd, node[n].snapshot)
}

/*
 * Discarding. A full replica discards up to the floors of the release entries that it has trimmed
 * from its root log, but only entries that it knows to be committed. A witness has no rows in its
 * root snapshot, so a floor is not enough: it retains a piece until both full replicas have it.
 */

#if defined(BUG_DISCARD_BEFORE_SNAPSHOT)
#define releasedFloor(n, s) root[node[n].applied].floor[s]
#elif defined(BUG_DISCARD_BEFORE_TRIM)
#define releasedFloor(n, s) root[node[n].snapshot].floor[s]
#else
#define releasedFloor(n, s) root[node[n].rootBase].floor[s]
#endif
#ifdef BUG_WITNESS_DISCARDS_AT_FLOOR
#define discardLimit(n, s) releasedFloor(n, s)
#else
#define discardLimit(n, s) (isWitness(n) -> min(node[0].end[s], node[1].end[s]) : releasedFloor(n, s))
#endif

#define canDiscard(n, s) (node[n].base[s] < node[n].end[s] && node[n].base[s] < discardLimit(n, s))

/* A shard's replication. */

#define canCopyPiece(n, leader, s) \
    (node[leader].base[s] <= node[n].end[s] && node[n].end[s] < node[leader].end[s])

inline copyPiece(n, s) {
    node[n].end[s]++;
    node[n].tail[s] = 0
}

/*
 * Catch-up. A shard's snapshot is empty, and its index is the base of the leader's log. Installing
 * it discards pieces, so a full replica first needs a root snapshot as new as that leader's, and
 * must trim its root log as far as that leader has. It fetches the snapshot from the shard's
 * leader, even if it is the root's leader itself.
 *
 * A witness installs the shard's snapshot at once: the entry at that index was committed without
 * it, so both full replicas have every earlier piece. It must not install a root snapshot for this
 * purpose, because that discards root entries that a full replica may lack.
 */

#define needsShardSnapshot(n, leader, s) (!isWitness(leader) && node[n].end[s] < node[leader].base[s])

#ifdef BUG_WITNESS_FETCHES_ROOT_SNAPSHOT
#define waitsForRoot(n) true
#else
#define waitsForRoot(n) (!isWitness(n))
#endif

#define canFetchRootSnapshot(n, leader, s) \
    (needsShardSnapshot(n, leader, s) && waitsForRoot(n) && node[n].applied < node[leader].snapshot)

#if defined(BUG_INSTALL_WITHOUT_ROOT_SNAPSHOT)
#define rootIsReady(n, leader) true
#elif defined(BUG_INSTALL_WITHOUT_TRIM)
#define rootIsReady(n, leader) (node[n].snapshot >= node[leader].snapshot)
#else
#define rootIsReady(n, leader) \
    (node[n].snapshot >= node[leader].snapshot && node[n].rootBase >= node[leader].rootBase)
#endif

#define canInstallShardSnapshot(n, leader, s) \
    (needsShardSnapshot(n, leader, s) && (!waitsForRoot(n) || rootIsReady(n, leader)))

inline installShardSnapshot(n, leader, s) {
    node[n].base[s] = node[leader].base[s];
    node[n].end[s] = node[leader].base[s];
    node[n].tail[s] = 0
}

/*
 * Full replicas are interchangeable, so every step ends by sorting them. This reduces the number
 * of states up to sixfold. In a counterexample, a node's number can therefore change from step to
 * step; -DUNSORTED prevents that.
 */

#define shardRank(n, s) (node[n].end[s] * 8 + node[n].base[s] * 2 + (node[n].tail[s] != 0))
#define rank(n) \
    (((((node[n].rootEnd * 8 + node[n].applied) * 8 + node[n].snapshot) * 8 + node[n].rootBase) * 32 \
      + shardRank(n, 0)) * 32 + shardRank(n, SHARDS - 1))
#define swap(a, b, field) swapped = node[a].field; node[a].field = node[b].field; node[b].field = swapped

inline order(a, b) {
    if
    :: !isWitness(b) && rank(a) < rank(b) ->
        swap(a, b, rootBase); swap(a, b, rootEnd); swap(a, b, applied); swap(a, b, snapshot);
        for (k : 0 .. SHARDS - 1) {
            swap(a, b, rows[k]); swap(a, b, snapshotRows[k]);
            swap(a, b, base[k]); swap(a, b, end[k]); swap(a, b, tail[k])
        }
    :: else
    fi
}

inline sortNodes() {
#ifndef UNSORTED
    order(0, 1); order(1, 2); order(0, 1);
#endif
    skip
}

/* A counterexample shows each step, and then the nodes as they were before sorting. */
#define printNode(n) \
    printf("  node %d: root (%d, %d] snapshot %d applied %d, shard 0 (%d, %d]\n", n, node[n].rootBase, \
           node[n].rootEnd, node[n].snapshot, node[n].applied, node[n].base[0], node[n].end[0])

#define step(guard, action) \
    d_step { \
        (!isFinished && guard) -> action; \
        printf(#action); printf("\n"); printNode(0); printNode(1); printNode(2); \
        sortNodes() \
    }

/* New entries. */

inline commitRoot(leader, follower) {
    rootCommit++;
    node[leader].rootEnd++;
    node[follower].rootEnd++
}

/* The link or the floor that `RootLink` has selected for shard s. */
#define chosen(s) (s == 0 -> first : last)

#ifdef BUG_LINK_BEFORE_COMMIT
#define linkLimit(s) (shard[s].commit + hasOpenTail(s))
#else
#define linkLimit(s) shard[s].commit
#endif
#define tailIsOpen(n, s) (node[n].tail[s] != 0 && canLeadShard(n, s))
#define hasOpenTail(s) (tailIsOpen(0, s) || tailIsOpen(1, s) || tailIsOpen(2, s))
#define canLink(s, index) \
    (root[rootCommit].floor[s] < index && index <= linkLimit(s) && !shard[s].isLinked[index])
#define canRelease(s, index) (root[rootCommit].floor[s] <= index && index <= shard[s].commit)

inline commitRecord(leader, follower) {
    commitRoot(leader, follower);
    for (k : 0 .. SHARDS - 1) {
        root[rootCommit].link[k] = chosen(k);
        root[rootCommit].linkTerm[k] = (chosen(k) <= shard[k].commit -> shard[k].termAt[chosen(k)]
                                                                      : shard[k].term);
        root[rootCommit].floor[k] = root[rootCommit - 1].floor[k];
        shard[k].isLinked[chosen(k)] = true
    }
}

inline commitRelease(leader, follower) {
    commitRoot(leader, follower);
    for (k : 0 .. SHARDS - 1) { root[rootCommit].floor[k] = chosen(k) }
}

/* The new entry replaces an uncommitted entry, unless the leader is the node that has that entry. */
#define overwrites(leader, s) (hasOpenTail(s) && node[leader].tail[s] == 0)

inline commitPiece(leader, follower, s) {
    shard[s].term = shard[s].term + overwrites(leader, s);
    shard[s].commit++;
    shard[s].termAt[shard[s].commit] = shard[s].term;
    copyPiece(leader, s);
    copyPiece(follower, s)
}

/* The steps of one node. */
proctype Replica(byte me) {
    do
    :: step(canApply(me), apply(me))
    :: step(canSnapshot(me), takeSnapshot(me))
    :: step(canTrimRoot(me), node[me].rootBase++)
    :: step(canSnapshot(me), loadSnapshot(me)) /* a crash and a restart */
    :: step(canDiscard(me, 0), node[me].base[0]++)
#if SHARDS > 1
    :: step(canDiscard(me, 1), node[me].base[1]++)
#endif
    od
}

/* The steps between a leader of the root and a follower. */
proctype RootLink(byte leader, follower) {
    byte first, last;
    do
    :: step(canCopyRoot(follower, leader), node[follower].rootEnd++)
    :: step(needsRootSnapshot(follower, leader), installRootSnapshot(follower, leader))
    :: atomic {
        (!isFinished && rootCommit < ENTRIES
         && leader < follower && canLeadRoot(leader) && canLeadRoot(follower));
        select (first : 0 .. PIECES);
#if SHARDS > 1
        select (last : 0 .. PIECES);
#else
        last = first;
#endif
        if
        :: step(canLink(0, first) && canLink(SHARDS - 1, last),
                commitRecord(leader, follower))
        :: step(canRelease(0, first) && canRelease(SHARDS - 1, last) && first + last > 0,
                commitRelease(leader, follower))
        :: else
        fi;
        first = 0;
        last = 0
    }
    od
}

/* The steps between a leader of shard s and a follower. */
proctype ShardLink(byte leader, follower, s) {
    do
#if SHARD_TERMS > 1
    :: step(canLeadShard(leader, s) && !isWitness(leader) && shard[s].commit < PIECES
                && !hasOpenTail(s) && shard[s].term + 1 < SHARD_TERMS,
            node[leader].tail[s] = 1 + shard[s].term)
#endif
    :: step(canLeadShard(leader, s) && canLeadShard(follower, s) && shard[s].commit < PIECES,
            commitPiece(leader, follower, s))
    :: step(canCopyPiece(follower, leader, s), copyPiece(follower, s))
    :: step(canFetchRootSnapshot(follower, leader, s), installRootSnapshot(follower, leader))
    :: step(canInstallShardSnapshot(follower, leader, s), installShardSnapshot(follower, leader, s))
    od
}

inline checkNode(n) {
    for (j : 0 .. SHARDS - 1) {
        expected = 0;
        for (i : 1 .. node[n].applied) { expected = expected | isRecord(i) << i }
        check(batchesAreWhole, node[n].rows[j] == expected);
        for (i : node[n].rootBase + 1 .. node[n].applied) {
            check(logIsReadable, !isRecord(i) || hasPiece(n, i, j))
        }
    }
}

#ifdef BUG_ROOT_LEADER_NEVER_FETCHES
#define mayFetch(n) ((n) != rootLeader)
#else
#define mayFetch(n) true
#endif

/* Runs the steps above on the remaining nodes, under fixed leaders, until none is possible. */
inline settle() {
    changed = true;
    do
    :: changed ->
        changed = false;
        for (x : 0 .. NODES - 1) {
            for (y : 0 .. SHARDS - 1) {
                if
                :: x == lost
                :: else ->
                    do
                    :: if
                       /* A witness leads only until a full replica has caught up. */
                       :: isWitness(rootLeader) && !isWitness(x) && canLeadRoot(x) -> rootLeader = x
                       :: isWitness(leader[y]) && !isWitness(x) && canLeadShard(x, y) -> leader[y] = x
                       :: canCopyRoot(x, rootLeader) -> node[x].rootEnd++
                       :: canCopyPiece(x, leader[y], y) -> copyPiece(x, y)
                       :: canApply(x) -> apply(x)
                       :: needsRootSnapshot(x, rootLeader) -> installRootSnapshot(x, rootLeader)
                       :: mayFetch(x) && canFetchRootSnapshot(x, leader[y], y) ->
                           installRootSnapshot(x, leader[y])
                       :: canInstallShardSnapshot(x, leader[y], y) ->
                           installShardSnapshot(x, leader[y], y)
                       :: canSnapshot(x) -> takeSnapshot(x)
                       :: canTrimRoot(x) -> node[x].rootBase++
                       :: canDiscard(x, y) -> node[x].base[y]++
                       :: else -> break
                       fi;
                       changed = true
                    od
                fi
            }
        }
    :: else -> break
    od
}

#define inSnapshot(n, e, s) (node[n].snapshotRows[s] >> e & 1)
#define storesRecord(n, e, s) (inSnapshot(n, e, s) || node[n].rootBase < e && e <= node[n].rootEnd)
#define storesPiece(n, e, s) (inSnapshot(n, e, s) || hasPiece(n, e, s))

inline checkCopies() {
    for (i : 1 .. rootCommit) {
        for (j : 0 .. SHARDS - 1) {
            check(batchesSurvive,
                  !isRecord(i)
                      || storesRecord(0, i, j) + storesRecord(1, i, j) + storesRecord(2, i, j) >= 2
                          && storesPiece(0, i, j) + storesPiece(1, i, j) + storesPiece(2, i, j) >= 2)
        }
    }
}

#define isUp(n) ((n) != lost)

/*
 * Checks the properties in every reachable state. The last two are safety formulations of liveness:
 * from every state, and for every choice of a lost node and of leaders, one schedule must recover.
 */
proctype Recovery() {
    byte lost, rootLeader, leader[SHARDS];
    atomic {
        d_step {
            for (x : 0 .. NODES - 1) {
                if
                :: !isWitness(x) -> checkNode(x)
                :: else
                fi
            }
            checkCopies();
            isFinished = true
        }
        isChecked(survivorsCatchUp) || isChecked(nothingStaysParked);
        if
        :: lost = 0
        :: lost = 1
        :: lost = 2
        :: lost = NOBODY
        fi;
        if
        :: isUp(0) && canLeadRoot(0) -> rootLeader = 0
        :: isUp(1) && canLeadRoot(1) -> rootLeader = 1
        :: isUp(2) && canLeadRoot(2) -> rootLeader = 2
        fi;
#define electShardLeader(s) \
        if \
        :: isUp(0) && canLeadShard(0, s) -> leader[s] = 0 \
        :: isUp(1) && canLeadShard(1, s) -> leader[s] = 1 \
        :: isUp(2) && canLeadShard(2, s) -> leader[s] = 2 \
        fi
        electShardLeader(0);
#if SHARDS > 1
        electShardLeader(1);
#endif
        d_step {
            printf("recovery: lost %d, root leader %d, leader of shard 0 %d\n", lost, rootLeader, leader[0]);
            for (round : 0 .. 1) {
                settle();
                for (x : 0 .. NODES - 1) {
                    check(survivorsCatchUp, !isUp(x) || node[x].applied == rootCommit)
                }
                if
                :: round == 0 ->
                    rootCommit++;
                    node[rootLeader].rootEnd++;
                    for (k : 0 .. SHARDS - 1) {
#ifdef BUG_RELEASE_ONLY_LINKED
                        j = root[rootCommit - 1].floor[k];
                        for (i : 1 .. rootCommit) { j = max(j, root[i].link[k]) }
                        root[rootCommit].floor[k] = j
#else
                        root[rootCommit].floor[k] = node[rootLeader].end[k]
#endif
                    }
                :: else
                fi
            }
            for (x : 0 .. NODES - 1) {
                if
                :: isUp(x) && !isWitness(x) -> checkNode(x)
                :: else
                fi;
                /* A witness keeps pieces for a full replica that is down. */
                for (y : 0 .. SHARDS - 1) {
                    check(nothingStaysParked,
                          !isUp(x) || isWitness(x) && lost != NOBODY
                              || node[x].base[y] == shard[y].commit)
                }
            }
            skip
        }
    }
}

init {
    byte a, b, s;
    atomic {
        run Recovery();
        for (a : 0 .. NODES - 1) {
            run Replica(a);
            for (b : 0 .. NODES - 1) {
                if
                :: a != b ->
                    run RootLink(a, b);
                    for (s : 0 .. SHARDS - 1) { run ShardLink(a, b, s) }
                :: else
                fi
            }
        }
    }
}
