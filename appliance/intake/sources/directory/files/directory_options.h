// The settings of a directory source.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/present_files.h"
#include "forwarder/encoding/file_piece.h"
#include "spool/base/clock.h"

namespace holdfast {

// How a producer shows that a file is complete.
enum class Ready : std::uint8_t {
  quiet,    // it has not changed for `quiet`
  renamed,  // it has a name that is not skipped
  marker,   // NAME.done exists
};

// How many loggers write the files. With one, a reading is the same in any file.
enum class Loggers : std::uint8_t { one, several };

inline constexpr const char* kDefaultSubjectPrefix = "files.";  // before the source's name

struct DirectoryOptions {
  std::string name;
  std::string directory;
  std::string subject;
  std::string site{};  // only its length matters, for the size of a record
  std::string state_dir{};
  std::vector<std::string> include{};  // empty: every file
  std::vector<std::string> exclude{};  // files and directories; overrides `include`
  bool has_default_subject = false;
  bool split_lines = false;
  bool follows = false;
  Ready ready = Ready::quiet;
  Nanoseconds quiet = std::chrono::seconds(30);
  std::optional<CsvOptions> csv{};  // with split = "csv"
  std::uint64_t max_record_bytes = std::uint64_t{64} << 20;
  std::string id{};  // as in SourceConfig
  Nanoseconds ledger_window = std::chrono::days(7);
  std::uint64_t pieces_above = 0;           // 0: never
  std::uint64_t piece_bytes = kPieceBytes;  // smaller only in tests
  std::uint64_t spool_max_bytes = 0, spool_max_records = 0;
  bool spool_evicts = false;
  std::optional<bool> rows_are_unique{};  // unset: as false, but a row that is sent again raises a warning
  bool keeps_files = false;
  Loggers loggers = Loggers::several;
  std::optional<std::uint64_t> keep_free{};  // bytes on the directory's disk; unset: by its size (P4)
  bool has_time_key = false;                 // the source has `time`
  Charset encoding{};                        // of text that is split
  OwnTimeKey own_time = OwnTimeKey::unset;
  bool needs_line_ending = false;  // a last line without one is a bad row; `csv` has a copy

  SampledFormat format() const { return {csv, split_lines, encoding}; }
  bool splits() const { return split_lines || csv.has_value(); }
  bool keeps_growing_files() const { return keeps_files && splits() && ready == Ready::quiet; }
  bool has_unique_rows() const { return rows_are_unique.value_or(false); }
  const std::string& id_or_name() const { return id.empty() ? name : id; }
};

}  // namespace holdfast
