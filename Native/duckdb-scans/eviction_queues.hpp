// Frees the entries that freed buffers leave in DuckDB's eviction queues.
//
// DuckDB purges a queue only once it has 32,768 entries. With small statements that takes hours, during which the process grows.
#pragma once

#include "duckdb/main/client_context.hpp"
#include "duckdb/main/database.hpp"
#include "duckdb/storage/buffer/buffer_pool.hpp"

namespace marble {
using namespace duckdb;

// It derives from the pool only to name the pool's protected members, and is never instantiated.
class EvictionQueues : BufferPool {
public:
  // Empties each queue that has many entries, all of which belong to freed buffers.
  static void Purge(ClientContext &context) try {
    BufferPool &pool = context.db->GetBufferPool();
    for (const auto &queue : pool.GetEvictionQueueInfo()) {
      if (queue.dead_nodes < kDeadCountMin || queue.dead_nodes != queue.approximate_size) continue;
      // Another thread can add a live buffer meanwhile. DuckDB then spills it, and stops because every age counts as recent.
      (pool.*&EvictionQueues::PurgeAgedBlocksInternal)(*(pool.*&EvictionQueues::queues)[queue.queue_index], 0,
                                                      NumericLimits<int64_t>::Maximum(), NumericLimits<int64_t>::Minimum());
    }
  } catch (const std::exception &) {
    // A buffer that could not be spilled stays in memory and in its queue, so no statement has to fail.
  }

private:
  static constexpr idx_t kDeadCountMin = 256;
};

}  // namespace marble
