#include "appliance/service/subjects/subject_list.h"

#include <algorithm>
#include <utility>

#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kSubjectListMagic = "HFU1";
constexpr std::size_t kSubjectEntryBytes = 49;                        // without the site and the subject
constexpr std::uint64_t kLatestSubjectTime = std::uint64_t{1} << 62;  // so that a sum of two times cannot overflow
constexpr unsigned kOverdueFlag = 1, kRetainedFlag = 2, kSecretFlag = 4;

std::uint64_t shifted_strip(std::uint64_t strip, std::int64_t slots) {
  return slots >= kStripSlots ? 0 : strip << std::max<std::int64_t>(slots, 0);
}

}  // namespace

void ListedSubject::note_message(Nanoseconds time) {
  ++count;
  const std::int64_t later = time / kStripSlot - last / kStripSlot;
  strip = shifted_strip(strip, later) | shifted_strip(1, -later);
  last = std::max(last, time);
}

std::uint64_t ListedSubject::strip_at(Nanoseconds now) const {
  return shifted_strip(strip, now / kStripSlot - last / kStripSlot);
}

ListedSubject* SubjectList::find_or_add(std::string_view site, std::string_view subject) {
  const std::string_view name =
      site.empty() ? subject : std::string_view(wanted_.assign(site).append(" ").append(subject));
  if (const auto found = places_.find(name); found != places_.end()) {
    const Place place = found->second;
    if (place->rule == nullptr)
      unwatched_.splice(unwatched_.end(), std::exchange(place->is_new, false) ? new_ : unwatched_, place);
    return &*place;
  }
  if (subject.empty() || name.size() > kLongestListedName) return nullptr;
  const auto rule =
      std::ranges::find_if(rules_, [&](const Expectation& one) { return any_pattern_matches(one.subjects, subject); });
  const bool is_watched = rule != rules_.end();
  if (const auto found = is_watched && !site.empty() ? places_.find(subject) : places_.end();
      found != places_.end() && found->second->count == 0)
    erase(found->second);  // it was expected from any site
  while (places_.size() >= kMostListedSubjects || name_bytes_ + name.size() > kMostListedNameBytes) {
    std::list<ListedSubject>& spare = new_.size() > kKeptNewSubjects || unwatched_.empty() ? new_ : unwatched_;
    if (spare.empty()) {
      has_refused_watched_ = has_refused_watched_ || is_watched;
      return nullptr;
    }
    erase(spare.begin());
  }
  std::list<ListedSubject>& entries = is_watched ? watched_ : new_;
  const auto place = entries.insert(entries.end(), {.name = std::string(name),
                                                    .site_size = site.size(),
                                                    .id = ++last_id_,
                                                    .is_new = !is_watched,
                                                    .rule = is_watched ? &*rule : nullptr});
  places_.emplace(place->name, place);
  name_bytes_ += name.size();
  return &*place;
}

void SubjectList::erase(Place place) {
  name_bytes_ -= place->name.size();
  places_.erase(place->name);
  std::list<ListedSubject>& unwatched = place->is_new ? new_ : unwatched_;
  (place->rule != nullptr ? watched_ : unwatched).erase(place);
}

void SubjectList::add_expected() {
  for (const Expectation& rule : rules_) {
    for (const std::string& pattern : rule.subjects) {
      const auto is_it = [&](const ListedSubject& entry) { return entry.subject() == pattern; };
      if (valid_subject(pattern) && std::ranges::none_of(watched_, is_it)) find_or_add("", pattern);
    }
  }
}

std::size_t SubjectList::remove(const std::vector<std::string>& patterns, std::optional<std::string_view> site) {
  const std::size_t before = places_.size();
  for (const ListedSubject* entry : all()) {
    if (site.value_or(entry->site()) == entry->site() && any_pattern_matches(patterns, entry->subject()))
      erase(places_.at(entry->name));
  }
  if (places_.size() < before) has_refused_watched_ = false;
  return before - places_.size();
}

std::vector<const ListedSubject*> SubjectList::all() const {
  std::vector<const ListedSubject*> entries;
  entries.reserve(places_.size());
  for (const std::list<ListedSubject>* part : {&watched_, &unwatched_, &new_}) {
    for (const ListedSubject& entry : *part) entries.push_back(&entry);
  }
  return entries;
}

void SubjectList::encode(Bytes& out) const {
  out.reserve(out.size() + name_bytes_ + (places_.size() + 1) * kSubjectEntryBytes);
  ByteWriter body(out);
  body.raw(as_bytes(kSubjectListMagic));
  std::size_t new_ones = new_.size();
  for (const ListedSubject* entry : all()) {
    if (entry->is_new && new_ones-- > kKeptNewSubjects) continue;
    body.prefixed(as_bytes(entry->site()));
    body.prefixed(as_bytes(entry->subject()));
    body.u32(entry->id);
    body.u32(entry->source);
    body.u64(entry->count);
    body.u64(static_cast<std::uint64_t>(std::max(entry->last, {}).count()));
    body.u64(entry->strip);
    body.u64(static_cast<std::uint64_t>(entry->silence.count()));
    body.u8(static_cast<std::uint8_t>((entry->is_overdue ? kOverdueFlag : 0U) |
                                      (entry->was_retained ? kRetainedFlag : 0U) |
                                      (entry->is_secret ? kSecretFlag : 0U)));
  }
}

void SubjectList::decode(ByteView body, Nanoseconds now) {
  ByteReader in(body);
  if (as_text(in.raw(kSubjectListMagic.size())) != kSubjectListMagic) return;
  std::uint32_t highest_id = 0;
  while (in.remaining() > 0) {
    const std::string_view site = as_text(in.prefixed()), subject = as_text(in.prefixed());
    const std::uint32_t id = in.u32(), source = in.u32();
    const std::uint64_t count = in.u64(), last = in.u64(), strip = in.u64(), silence = in.u64();
    const unsigned flags = in.u8();
    if (!in.good()) break;
    const auto names_it = [&](const Expectation& rule) { return std::ranges::count(rule.subjects, subject) > 0; };
    const bool exists = count > 0 || (flags & kRetainedFlag) != 0;
    ListedSubject* entry = exists || std::ranges::any_of(rules_, names_it) ? find_or_add(site, subject) : nullptr;
    if (entry == nullptr) continue;
    if (count > 1) find_or_add(site, subject);  // so that it is not new
    entry->was_retained = (flags & kRetainedFlag) != 0;
    entry->is_secret = (flags & kSecretFlag) != 0;
    highest_id = std::max(highest_id, entry->id = id);
    entry->source = source;
    entry->count = count;
    entry->last = Nanoseconds(std::min(last, kLatestSubjectTime - 1));
    entry->strip = strip;
    if (entry->rule == nullptr) continue;
    entry->silence = Nanoseconds(std::min(silence, kLatestSubjectTime - 1));
    // The stored silence of an overdue subject can be old, so its age also counts against a raised `every`.
    const Nanoseconds age = count > 0 ? now - entry->last : Nanoseconds(0);
    entry->is_overdue = (flags & kOverdueFlag) != 0 && std::max(entry->silence, age) >= entry->rule->every;
  }
  last_id_ = highest_id;
}

}  // namespace holdfast
