// The loads of `marble-bench store`, in RocksDB. Prints one line of JSON for each: insert, overwrite, scan, point read.
//
//   rocksdb-peer DIRECTORY ROWS READS

#ifndef NDEBUG
#error "compile with -DNDEBUG, like the library"
#endif

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <random>
#include <string>

namespace {

constexpr uint64_t kBatchRows = 1000;
constexpr int kScans = 5;

void Check(const rocksdb::Status& status) {
  if (status.ok()) return;
  std::fprintf(stderr, "rocksdb-peer: %s\n", status.ToString().c_str());
  std::exit(1);
}

// Random numbers below a limit, as big-endian keys of 16 bytes.
class Keys {
 public:
  explicit Keys(uint64_t count) : numbers_(0, count - 1) {}

  rocksdb::Slice Next() {
    bytes_[0] = __builtin_bswap64(numbers_(random_));
    return {reinterpret_cast<const char*>(bytes_), sizeof bytes_};
  }

 private:
  std::mt19937_64 random_{1};
  std::uniform_int_distribution<uint64_t> numbers_;
  uint64_t bytes_[2] = {0, 0};
};

// The loads return the number of rows that they have processed.
uint64_t Write(rocksdb::DB& db, Keys& keys, uint64_t rows) {
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  rocksdb::WriteBatch batch;
  char value[100] = {};
  for (uint64_t row = 1; row <= rows; ++row) {
    const rocksdb::Slice key = keys.Next();
    std::memcpy(value, key.data(), 8);
    Check(batch.Put(key, {value, sizeof value}));
    if (row % kBatchRows != 0 && row != rows) continue;
    Check(db.Write(options, &batch));
    batch.Clear();
  }
  return rows;
}

uint64_t Scan(rocksdb::DB& db) {
  uint64_t rows = 0;
  for (int scan = 0; scan < kScans; ++scan) {
    const std::unique_ptr<rocksdb::Iterator> each(db.NewIterator({}));
    for (each->SeekToFirst(); each->Valid(); each->Next()) rows += !each->value().empty();
    Check(each->status());
  }
  return rows;
}

uint64_t Read(rocksdb::DB& db, Keys& keys, uint64_t reads) {
  const rocksdb::ReadOptions options;
  rocksdb::PinnableSlice value;
  for (uint64_t read = 0; read < reads; ++read) {
    const rocksdb::Status status = db.Get(options, db.DefaultColumnFamily(), keys.Next(), &value);
    if (!status.IsNotFound()) Check(status);
    value.Reset();
  }
  return reads;
}

template <typename Load>
void Report(Load load) {
  const auto began = std::chrono::steady_clock::now();
  const uint64_t rows = load();
  const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - began;
  std::printf("{\"rows_per_s\": %f}\n", rows / seconds.count());
}

}  // namespace

int main(int count, char** arguments) {
  if (count != 4) {
    std::fprintf(stderr, "usage: rocksdb-peer DIRECTORY ROWS READS\n");
    return 2;
  }
  const uint64_t rows = std::stoull(arguments[2]), reads = std::stoull(arguments[3]);

  rocksdb::BlockBasedTableOptions tables;
  tables.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  // It holds all rows, as the page cache does for MarbleDB's mapped files.
  tables.block_cache = rocksdb::NewLRUCache(1 << 30);
  rocksdb::Options options;
  options.create_if_missing = true;
  options.compression = rocksdb::kNoCompression;
  // Writers stall at 512 MiB of memtables, as in a MarbleDB node.
  options.max_write_buffer_number = 8;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(tables));
  std::unique_ptr<rocksdb::DB> db;
  Check(rocksdb::DB::Open(options, arguments[1], &db));

  Keys keys(rows);
  Report([&] { return Write(*db, keys, rows); });
  Report([&] { return Write(*db, keys, rows); });
  Report([&] { return Scan(*db); });
  Report([&] { return Read(*db, keys, reads); });
}
