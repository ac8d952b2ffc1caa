#include "forwarder/settings/suggest.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// A synonym applies only where the word that it stands for is a choice.
constexpr std::pair<std::string_view, std::string_view> kSynonyms[] = {
    {"warn", "warning"},      {"err", "error"},
    {"information", "info"},  {"automatic", "auto"},
    {"plain", "text"},        {"jetstream", "nats"},
    {"https", "http"},        {"postgresql", "postgres"},
    {"pgsql", "postgres"},    {"pg", "postgres"},
    {"mariadb", "mysql"},     {"jsonl", "ndjson"},
    {"json_lines", "ndjson"}, {"gz", "gzip"},
    {"zst", "zstd"},          {"zstandard", "zstd"},
    {"off", "none"},          {"disable", "off"},
    {"disabled", "off"},      {"routine", "normal"},
    {"medium", "normal"},     {"skip_existing", "skip"},
    {"overwrite", "replace"}, {"fail_existing", "fail"},
    {"merge", "upsert"},      {"nosql", "oracle_nosql"},
};

// Options of nats-sinks, and the keys that replace them (packaging/examples/from-nats-sinks/README.md).
constexpr std::pair<std::string_view, std::string_view> kRenamedOptions[] = {
    {"ack_confirmation", "ack"},
    {"ack_wait_seconds", "ack_wait"},
    {"backoff_seconds", "backoff"},
    {"batch_size", "batch"},
    {"body_format", "body"},
    {"cache_name", "cache"},
    {"drain_ordering", "order"},
    {"duplicate_policy", "on_existing"},
    {"durability", "persistence"},
    {"endpoint_url", "endpoint"},
    {"filename_strategy", "identity"},
    {"filter_subjects", "subjects"},
    {"headers_env", "header_files"},
    {"idempotency", "effect_key"},
    {"key_field", "key_column"},
    {"key_prefix", "prefix"},
    {"key_strategy", "identity"},
    {"max_payload_bytes", "max_record_bytes"},
    {"merge_update_columns", "update_columns"},
    {"mode", "consumer_mode"},
    {"nkey_seed_file", "nkey_file"},
    {"object_format", "format"},
    {"object_suffix", "suffix"},
    {"partition_by_subject", "layout"},
    {"password_env", "password_file"},
    {"payload_column", "columns"},
    {"profile_name", "profile"},
    {"region_name", "region"},
    {"request_timeout_seconds", "timeout"},
    {"routing", "route"},
    {"server_side_encryption", "encryption"},
    {"sinks", "target"},
    {"ssl_ca", "tls_ca"},
    {"ssl_cert", "tls_cert"},
    {"ssl_disabled", "tls"},
    {"ssl_key", "tls_key"},
    {"success_statuses", "expect"},
    {"success_statuses", "statuses"},
    {"table_name", "table"},
    {"table_routes", "table"},
    {"tls_ca_file", "tls_ca"},
    {"tls_cert_file", "tls_cert"},
    {"tls_key_file", "tls_key"},
    {"token_env", "token_file"},
    {"ttl_seconds", "ttl"},
    {"upsert_update_columns", "update_columns"},
    {"value_field", "value_column"},
};

std::string folded_word(std::string_view word) {
  std::string folded;
  for (const char c : trim_blanks(word)) folded.push_back(c == '-' || c == ' ' ? '_' : ascii_lower(c));
  return folded;
}

// Insertions, deletions, substitutions and swaps of neighbours.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> older(b.size() + 1), previous(b.size() + 1), row(b.size() + 1);
  std::iota(row.begin(), row.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    older.swap(previous);
    previous.swap(row);
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      row[j] = std::min({previous[j] + 1, row[j - 1] + 1, previous[j - 1] + (a[i - 1] == b[j - 1] ? 0u : 1u)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) row[j] = std::min(row[j], older[j - 2] + 1);
    }
  }
  return row.back();
}

}  // namespace

std::optional<std::size_t> match_word(std::string_view typed, std::span<const std::string_view> known) {
  const auto index_of = [&](std::string_view word) -> std::optional<std::size_t> {
    for (std::size_t index = 0; index < known.size(); ++index) {
      if (folded_word(known[index]) == word) return index;
    }
    return std::nullopt;
  };
  const std::string word = folded_word(typed);
  if (const auto index = index_of(word)) return index;
  for (const auto& [synonym, meaning] : kSynonyms) {
    if (word == synonym) return index_of(meaning);
  }
  return std::nullopt;
}

std::optional<std::string_view> closest_word(std::string_view typed, std::span<const std::string_view> known) {
  constexpr std::size_t kLongestWord = 64, kShortestPrefix = 3;
  if (typed.size() > kLongestWord) return std::nullopt;
  const std::string word = folded_word(typed);
  std::optional<std::string_view> closest, completion;
  std::size_t limit = word.size() <= 4 ? 2 : 3;  // the distance must be below it
  std::size_t completions = 0;
  for (const std::string_view candidate : known) {
    const std::string folded = folded_word(candidate);
    const std::size_t distance = edit_distance(word, folded);
    if (distance < limit && distance < word.size()) {
      limit = distance;
      closest = candidate;
    }
    if (word.size() >= kShortestPrefix && folded.starts_with(word)) {
      completion = candidate;
      ++completions;
    }
  }
  if (closest) return closest;
  return completions == 1 ? completion : std::nullopt;
}

std::optional<std::string_view> meant_key(std::string_view typed, std::span<const std::string_view> known) {
  const std::string word = folded_word(typed);
  for (const auto& [option, key] : kRenamedOptions) {
    if (word == option && std::ranges::find(known, key) != known.end()) return key;
  }
  return closest_word(typed, known);
}

}  // namespace holdfast
