// The twelve columns in which bundles and packs store records (forwarder/bundle/FORMAT.md, "Bundle body"). Pure.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "spool/columns/varint.h"
#include "spool/record/envelope.h"
#include "spool/record/priority.h"

namespace holdfast {

inline constexpr std::size_t kRecordColumns = 12;

// The number of the rule that computes exactly this key, or 0 if the key must be stored.
std::size_t key_rule_of(std::string_view key, std::string_view site, const Envelope& envelope);

struct PreviousColumnValues {
  std::uint64_t sequence = 0, accepted = 0, origin_sequence = 0, origin_time = 0;
  FactNumbers facts{};
};

class ColumnWriter {
 public:
  // These columns have no place for a provenance.
  void add(std::string_view key, std::size_t key_rule, const Envelope& envelope, Priority priority,
           const Acceptance& accepted);
  // Writes a name to a further column. Names must be read in the order in which they were written.
  void add_name(VarintWriter& column, std::string_view name);

  void write_to(VarintWriter& out) const;
  const Bytes& payloads() const { return payloads_.bytes(); }
  // The bytes in the columns and payloads so far.
  std::size_t size() const;
  // Starts again, and keeps the buffers.
  void clear();

 private:
  // Most comparisons need only the sizes.
  struct ShorterFirst {
    using is_transparent = void;
    bool operator()(std::string_view a, std::string_view b) const {
      return a.size() != b.size() ? a.size() < b.size() : a < b;
    }
  };

  std::array<VarintWriter, kRecordColumns> columns_;
  VarintWriter payloads_;
  std::map<std::string, std::size_t, ShorterFirst> table_;
  PreviousColumnValues previous_;
};

// One record, as views into the reader's input.
struct ColumnRecord {
  Acceptance accepted;
  Priority priority = 0;
  bool payload_omitted = false;
  std::uint8_t key_rule = 0;
  std::string_view stored_key, subject, source, stream;
  std::uint64_t origin_sequence = 0, original_size = 0;
  std::int64_t origin_time_ns = 0;
  std::vector<std::pair<std::string_view, std::string_view>> headers;
  ByteView payload;
  ReadingFacts reading;

  // The bytes that envelope() copies, plus `header_overhead` for each header. One long name can be used many times, so
  // limit this first.
  std::uint64_t expanded_size(std::size_t header_overhead) const;
  Envelope envelope(bool with_payload = true) const;
  // The same, into an empty envelope.
  void expand(Envelope& into, bool with_payload = true) const;
  // `expanded` is envelope(). Nothing if the rule does not apply to it.
  std::optional<std::string> key(std::string_view site, const Envelope& expanded) const;
  // The same, and copies the payload only if the rule needs it.
  std::optional<std::string> key(std::string_view site) const;
  // Whether key() has a result. It is cheaper for most rules.
  bool has_key() const;
};

class ColumnReader {
 public:
  ColumnReader(VarintReader& in, ByteView payloads);

  // Valid only if good() afterwards. A record with more than `most_headers` fails, and is returned with one too many.
  ColumnRecord next(std::size_t most_headers);
  // Reads a name from a further column.
  std::string_view name_in(VarintReader& column);

  bool good() const;
  bool done() const;

 private:
  std::array<VarintReader, kRecordColumns> columns_;
  VarintReader payloads_;
  std::vector<std::string_view> table_;
  PreviousColumnValues previous_;
};

}  // namespace holdfast
