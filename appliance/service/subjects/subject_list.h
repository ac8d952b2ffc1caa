// The bounded list of subjects (U1 in RULES.md), and the body of its file ("The file").
//
// Pure. Threads: one at a time.
#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "appliance/service/subjects/subject_watch.h"
#include "crypto/bytes.h"

namespace holdfast {

inline constexpr std::size_t kMostListedSubjects = 10'000;
inline constexpr std::size_t kLongestListedName = 1024,
                             kMostListedNameBytes = std::size_t{3} << 19;  // bound the memory
// Of the unwatched subjects that were heard only once, so many are saved, and are not the first to make way.
inline constexpr std::size_t kKeptNewSubjects = 500;
inline constexpr Nanoseconds kStripSlot = std::chrono::minutes(30);
inline constexpr int kStripSlots = 48;

struct ListedSubject {
  std::string name;  // the subject, after its site and a space if it has one
  std::size_t site_size = 0;
  std::uint32_t id = 0;      // stands for the name where that must not be stored
  std::uint32_t source = 0;  // a digest of the name of the source that brought it last
  std::uint64_t count = 0;   // zero: it is only expected, or only retained
  Nanoseconds last{0};       // since 1970
  std::uint64_t strip = 0;   // bit n: it was heard n slots before that of `last`
  Nanoseconds silence{0};    // as counted for `rule`
  bool is_overdue = false;
  bool was_retained = false;  // a broker has replayed a message of it
  bool is_secret = false;     // its words may be the path of a relayed request (U7)
  // These are not stored.
  bool is_new = false;  // it is unwatched, and has come only once
  const Expectation* rule = nullptr;
  std::optional<Nanoseconds> heard_at{};  // monotonic, if a source of this run has accepted it from a producer

  std::string_view site() const { return std::string_view(name).substr(0, site_size); }
  std::string_view subject() const { return std::string_view(name).substr(site_size == 0 ? 0 : site_size + 1); }
  // Counts a message. An earlier time leaves `last` as it is.
  void note_message(Nanoseconds time);
  // Bit n: it was heard n slots before that of `now`.
  std::uint64_t strip_at(Nanoseconds now) const;
};

class SubjectList {
 public:
  // `rules` outlive it.
  explicit SubjectList(const std::vector<Expectation>& rules) : rules_(rules) {}
  SubjectList(const SubjectList&) = delete;
  SubjectList& operator=(const SubjectList&) = delete;

  bool contains(std::string_view name) const { return places_.contains(name); }
  // Adds a missing one, for which an unwatched subject makes way. Null if none can.
  ListedSubject* find_or_add(std::string_view site, std::string_view subject);
  // Adds each pattern without wildcards that no site has sent.
  void add_expected();
  // Returns how many it has removed.
  std::size_t remove(const std::vector<std::string>& patterns, std::optional<std::string_view> site);

  std::list<ListedSubject>& watched() { return watched_; }
  std::array<std::list<ListedSubject>*, 3> parts() { return {&watched_, &unwatched_, &new_}; }
  const std::list<ListedSubject>& watched() const { return watched_; }
  std::vector<const ListedSubject*> all() const;
  // Whether a watched subject has found no space since the last removal.
  bool has_refused_watched() const { return has_refused_watched_; }

  void encode(Bytes& out) const;
  // Into an empty list. It stops at the first malformed entry. `now` is since 1970.
  void decode(ByteView body, Nanoseconds now = {});

 private:
  using Place = std::list<ListedSubject>::iterator;
  void erase(Place place);

  const std::vector<Expectation>& rules_;
  std::list<ListedSubject> watched_, unwatched_, new_;  // the last two by when they were heard, the oldest first
  std::unordered_map<std::string_view, Place> places_;
  std::size_t name_bytes_ = 0;
  std::uint32_t last_id_ = 0;
  bool has_refused_watched_ = false;
  std::string wanted_;  // saves an allocation for each lookup
};

}  // namespace holdfast
