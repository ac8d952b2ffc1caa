// Records as an operator sees them, in a list or opened, and which of them he means. Values.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "crypto/digest.h"
#include "spool/record/envelope.h"
#include "spool/record/identity.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"
#include "spool/record/types.h"

namespace holdfast {

// One record as an operator sees it in a list: nothing that needs opening (I7).
struct RecordSummary {
  Sequence sequence = 0;
  RecordId id;
  RouteNumber route{};
  Priority priority = 0;
  std::uint64_t size = 0;
  std::int64_t accepted_wall_ns = 0;
  std::vector<TargetNumber> waiting;
  bool in_file = false;
};

// A record opened for an operator.
struct OpenedRecord {
  RecordSummary summary;
  RecordBody body;
  Reason reason = Reason::none;  // quarantine only
  std::string words;
  bool readable = true;  // false: a quarantined record cannot be decrypted, and `body` is empty
  bool clock_trusted = false;
  std::string site{};  // that first accepted it
};

// Why a record from a list could not be read.
enum class ReadFailure : std::uint8_t {
  gone,     // it was delivered, moved or deleted after it was listed
  missing,  // it is still listed, but its file does not exist
  damaged,  // this and the next two: as the Reason of the same name
  unopenable,
  undecodable,
};
using ReadRecord = std::variant<OpenedRecord, ReadFailure>;

// Receives the number of records examined since the previous call. It may be called with locks held.
using OnProgress = std::function<void(std::uint64_t records)>;

// Where a record goes that leaves the quarantine for custody, and what names it then.
struct NewWay {
  NewWay(RouteNumber to, std::optional<Identity> by = std::nullopt) : route(to), identity(std::move(by)) {}
  RouteNumber route;
  std::optional<Identity> identity;  // of one that was refused; nothing: it keeps its refused key
};

// Why a record stays in quarantine.
enum class RequeueFailure : std::uint8_t { no_route, unreadable, duplicate_identity, too_large, not_writable, bad_row };

struct Requeued {
  std::uint64_t changed = 0;
  std::uint64_t stayed = 0;  // matched, and had to stay
  std::map<RequeueFailure, std::uint64_t> stayed_by_cause{};
};

struct RecordFilter {
  std::optional<TargetNumber> target;    // that still waits for it
  std::optional<std::string> id_prefix;  // hex digits
  std::optional<std::string> subject;    // a pattern; records are opened to find out
  std::optional<Sequence> sequence;
  std::optional<Reason> reason;       // quarantine only
  bool everything = false;            // an empty filter matches nothing unless this says so
  std::optional<Sequence> through{};  // excludes records with a higher sequence
  // Only for drop_quarantined(): if more records match, nothing is deleted and the result is `unavailable`.
  std::optional<std::uint64_t> at_most{};
  std::optional<std::string> site{};  // that first accepted it; records are opened to find out
  Sequence after = 0;                 // quarantine only: excludes records up to this sequence
  bool only_retriable = false;        // quarantine only: what a target has rejected, except conflicts, and no_route

  bool is_narrow() const { return target || id_prefix || subject || sequence || reason || site; }
  bool needs_body() const { return subject || site; }
  bool matches_body(std::string_view of_subject, std::string_view of_site) const;
  // One that is not there is then a mistake, not an empty answer.
  bool names_one() const { return id_prefix || sequence; }
  // As far as it can be told without the subject, the target and the reason.
  bool may_match(Sequence of_sequence, const RecordId& id) const;
  // Every condition but those of matches_body().
  bool may_match(const RecordSummary& record) const;
  bool may_match(const QuarantinedRecord& record) const;
};

}  // namespace holdfast
