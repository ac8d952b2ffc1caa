// A simulated spool that keeps delivered records.
#pragma once

#include "tests/spool/engine/pack_world.h"

namespace holdfast {

class KeptWorld : public PackWorld {
 public:
  struct Refill {
    Numbers numbers;
    bool has_gap = false;
  };

  KeptWorld() { options.keep_delivered = std::chrono::days(30); }

  Nanoseconds now() const { return clock.wall().since_1970; }
  // Accepts and delivers the messages, and restarts, which leaves them in kept files.
  bool keep(std::uint64_t first, std::uint64_t count) { return put(first, count) && deliver(hub) >= 0 && restart(); }
  bool put_one(const Arrival& arrival) { return spool->put_batch({&arrival, 1}).ok(); }
  bool put_sized(std::uint64_t number, std::size_t bytes) {
    Arrival arrival = message(number);
    resize_with_noise(arrival.envelope, bytes);
    return put_one(arrival);
  }

  // What a refill of `hub` would send. Each record is compared with its message.
  Refill refill(KeptQuery query = {}, std::size_t page_records = 50) const {
    if (query.target == TargetNumber{}) query.target = hub;
    Refill found;
    for (KeptCursor cursor;;) {
      const auto page = spool->read_kept(query, cursor, page_records, std::size_t{1} << 20);
      EXPECT_TRUE(page.ok()) << page.error().text;
      if (!page) return found;
      EXPECT_LE(page->records.size(), page_records);
      for (const DueRecord& record : page->records) {
        Arrival sent = message(found.numbers.emplace_back(message_number(record.envelope)));
        resize_with_noise(sent.envelope, record.envelope.payload.size());
        sent.envelope.provenance = record.envelope.provenance;
        EXPECT_TRUE(record.envelope == sent.envelope && record.key == sent.identity.key) << found.numbers.back();
      }
      found.has_gap = cursor.has_gap;
      if (page->is_last) return found;
    }
  }
  // The same, which must meet no gap.
  Numbers complete(const KeptQuery& query = {}, std::size_t page_records = 50) const {
    const Refill found = refill(query, page_records);
    EXPECT_FALSE(found.has_gap);
    return found.numbers;
  }
  std::uint64_t kept_bytes() const {
    std::uint64_t sum = 0;
    for (const std::string& name : fs.files("kept/")) sum += allocated(fs.bytes(name).size());
    return sum;
  }
};

}  // namespace holdfast
