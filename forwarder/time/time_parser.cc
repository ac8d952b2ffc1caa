#include "forwarder/time/time_parser.h"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <utility>

#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

struct FixedZones {
  int minutes;
  std::string_view names;  // each between spaces
};

constexpr FixedZones kFixedZones[] = {
    {0, " z utc gmt ut uct zulu gmt0 utc0 greenwich universal etc/utc etc/gmt etc/gmt0 wet "},
    {60, " cet met mez wat west "},
    {120, " cest mest mesz eet sast cat "},
    {180, " eest eat idt "},
    {300, " pkt "},
    {345, " npt "},
    {420, " ict wib "},
    {480, " awst hkt myt pht wita "},
    {540, " jst kst "},
    {570, " acst "},
    {600, " aest "},
    {630, " acdt "},
    {660, " aedt "},
    {720, " nzst "},
    {780, " nzdt "},
    {-150, " ndt "},
    {-180, " adt brt "},
    {-210, " nst "},
    {-240, " edt "},
    {-300, " est "},
    {-360, " mdt "},
    {-420, " mst pdt "},
    {-480, " akdt "},
    {-540, " akst "},
    {-600, " hst "},
};

// The tz database's names without a region, then abbreviations that are rare or whose offset depends on the date.
constexpr std::string_view kServerZones =
    " cst6cdt cuba egypt eire est5edt gb gb-eire hongkong iceland iran israel jamaica japan kwajalein libya mst7mdt"
    " navajo nz nz-chat poland portugal prc pst8pdt roc rok singapore turkey w-su"
    " acsst acwst aesst aft almst almt anast anat arst art awsst azost azot azst azt bdst bdt bnt bort bot bra brst btt"
    " cadt cetdst chadt chast chut ckt clst clt cot cxt davt ddut easst eetdst egst egt fet fjst fjt fkst fkt fnst fnt"
    " galt gamt gest get gft gilt gyt iot irkst irkt irt jayt kdt kgst kgt kost krast krat lhdt lhst ligt lint lkt"
    " magst magt mart mawt metdst mht mmt mpt msd msk must mut mvt novst novt nut nzt omsst omst pet petst pett pgt"
    " pkst pmdt pmst pont pwt pyst pyt ret sadt sct sgt taht tft tjt tkt tmt tot trut tvt ulast ulat uyst uyt uzst uzt"
    " vet vlast vlat volt vut wakt wetdst wft wgst wgt xjt yakst yakt yapt yekst yekt ";

// Only the names of time zones that have one meaning count, and case is ignored. An abbreviation that several regions
// use for different offsets, such as CST, IST, PST, BST or AST, is unknown here and in is_server_zone().
//
// East of UTC, for a name like "UTC" or "CEST".
std::optional<std::chrono::seconds> fixed_zone_offset(std::string_view name) {
  const std::string lower = in_lower_case(name), word = ' ' + lower + ' ';
  for (const FixedZones& zones : kFixedZones) {
    if (zones.names.find(word) != std::string_view::npos) return std::chrono::minutes(zones.minutes);
  }
  // The tz database defines these names with the sign of POSIX.
  constexpr std::string_view kWest = "etc/gmt+", kEast = "etc/gmt-";
  const bool west = lower.starts_with(kWest);
  if (!west && !lower.starts_with(kEast)) return std::nullopt;
  const auto hours = parse_decimal<unsigned>(name.substr(kWest.size()));
  if (!hours || *hours > (west ? 12U : 14U)) return std::nullopt;
  return west ? -std::chrono::hours(*hours) : std::chrono::hours(*hours);
}

// The take functions consume what they read. Those that return bool fail with false.
class WrittenTimeParser {
 public:
  explicit WrittenTimeParser(std::string_view text) : rest_(text) {}

  std::optional<WrittenTime> parse() {
    while (!rest_.empty()) {
      if (!take_part()) return std::nullopt;
    }
    if (year_ && month_ && day_) {
      const auto date =
          std::chrono::year(static_cast<int>(*year_)) / std::chrono::month(*month_) / std::chrono::day(*day_);
      if (!date.ok()) return std::nullopt;
      read_.date = date;
    } else if (year_ || month_ || day_) {
      return std::nullopt;
    }
    if (read_.time) read_.offset_may_be_time = false;
    if (has_unusual_offset_ && !read_.time) return std::nullopt;
    if (read_.offset) read_.zone = {};
    return read_;
  }

 private:
  static constexpr unsigned kMinYear = 1500;  // beside a month's name, a smaller number is more likely something else
  static constexpr std::array<std::string_view, 12> kMonths{"january",   "february", "march",    "april",
                                                            "may",       "june",     "july",     "august",
                                                            "september", "october",  "november", "december"};
  static constexpr std::array<std::string_view, 8> kWeekdays{"monday",   "tuesday", "wednesday", "weds",
                                                             "thursday", "friday",  "saturday",  "sunday"};

  static bool is_digit(char c) { return c >= '0' && c <= '9'; }
  static bool is_letter(char c) { return ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z'; }
  static bool is_in_zone(char c) { return is_letter(c) || is_digit(c) || c == '/' || c == '_' || c == '-' || c == '+'; }

  // The number, from 1, of the name that `word` spells or abbreviates.
  static std::optional<unsigned> number_among(std::span<const std::string_view> names, std::string_view word) {
    for (unsigned i = 0; i < names.size() && word.size() >= 3; ++i) {
      if (equal_ignoring_case(names[i].substr(0, word.size()), word)) return i + 1;
    }
    return std::nullopt;
  }

  std::string_view leading(bool (*belongs)(char)) const {
    return {rest_.begin(), std::ranges::find_if_not(rest_, belongs)};
  }
  char peek(std::size_t ahead = 0) const { return ahead < rest_.size() ? rest_[ahead] : '\0'; }
  bool has_date() const { return year_ && month_ && day_; }

  bool take_one_of(std::string_view characters) {
    if (characters.find(peek()) == std::string_view::npos) return false;
    rest_.remove_prefix(1);
    return true;
  }

  std::optional<unsigned> take_number(std::size_t min_digits, std::size_t max_digits) {
    const std::string_view digits = leading(is_digit).substr(0, max_digits);
    rest_.remove_prefix(digits.size());
    return digits.size() < min_digits ? std::nullopt : parse_decimal<unsigned>(digits);
  }

  bool take_part() {
    if (has_signed_offset_ && take_one_of("(")) {  // JavaScript's "GMT+0200 (Central European Summer Time)"
      rest_.remove_prefix(std::min(rest_.find(')'), rest_.size()));
      return take_one_of(")");
    }
    if (take_one_of(" \t\n\v\f\r,;@|_()[]\"")) return true;
    if (is_letter(peek())) return take_word();
    if (peek() == '+') read_.offset_may_be_time = true;
    if (!is_digit(peek())) return take_offset();
    const std::size_t digits = leading(is_digit).size();
    if (has_date() || (digits <= 2 && peek(digits) == ':')) return take_time();
    if (digits <= 2) return set_date_part(day_, take_number(1, 2));
    if (!year_ && !month_ && !day_ && (digits > 4 || (peek(4) != ' ' && is_digit(peek(5))))) return take_iso_date();
    return digits == 4 && set_date_part(year_, take_number(4, 4)) && year_ >= kMinYear;
  }

  bool set_date_part(std::optional<unsigned>& part, std::optional<unsigned> value) {
    if (std::exchange(part, value)) return false;
    take_one_of(has_date() ? ":" : "-/.");
    return ends_date_clearly();
  }

  // In "2026-01-02-03:04", the end could be a time or an offset.
  bool ends_date_clearly() const { return read_.time || peek() != '-'; }

  bool take_iso_date() {
    year_ = take_number(4, 4);
    const bool separated = take_one_of("-/.");
    month_ = take_number(separated ? 1 : 2, 2);
    if (take_one_of("-/.") != separated) return false;
    day_ = take_number(separated ? 1 : 2, 2);
    take_one_of(":/");
    return has_date() && ends_date_clearly() && leading(is_digit).size() != 4;  // 12 digits could be a Unix time
  }

  // In "11:11:33,2 Jan 2026", the comma only separates.
  bool ends_in_fraction() const {
    const std::size_t end = rest_.find_first_not_of("0123456789", 1);
    const std::string_view zone = rest_.substr(std::min(end, rest_.size()));
    return zone.find_first_not_of("Zz+-0123456789:") == std::string_view::npos && std::ranges::count(zone, '-') < 2;
  }

  // h:m, h:m:s, hhmm or hhmmss. Seconds may have a fraction, and 60 is a leap second.
  bool take_time() {
    const auto hour = take_number(1, 2);
    const bool separated = take_one_of(":");
    const auto minute = take_number(separated ? 1 : 2, 2);
    const bool has_second = separated ? take_one_of(":") : is_digit(peek());
    const auto second = has_second ? take_number(separated ? 1 : 2, 2) : 0U;
    if (read_.time || !hour || !minute || !second || *minute > 59 || *second > 60 || is_digit(peek())) return false;
    WrittenTimeOfDay& time = read_.time.emplace();
    time.seconds = std::chrono::hours(*hour) + std::chrono::minutes(*minute) + std::chrono::seconds(*second);
    if (has_second && take_one_of(has_date() || (!year_ && !month_ && !day_ && ends_in_fraction()) ? ".," : ".")) {
      const std::string_view digits = leading(is_digit);
      rest_.remove_prefix(digits.size());
      time.fraction = digits.substr(0, digits.find_last_not_of('0') + 1);
    }
    return true;
  }

  // A sign, and h, hmm, h:mm or h:mm:ss.
  bool take_offset() {
    const bool west = peek() == '-';
    if (!take_one_of("+-") || (!read_.offset && !read_.zone.empty())) return false;
    if (read_.time) take_one_of(" ");
    const auto hour = take_number(1, leading(is_digit).size() == 3 ? 1 : 2);
    const bool separated = take_one_of(":");
    const auto minute = is_digit(peek()) ? take_number(separated ? 1 : 2, 2) : 0U;
    const bool has_second = separated && take_one_of(":");
    const auto second = has_second ? take_number(2, 2) : 0U;
    if (!hour || !minute || !second || *hour > 23 || *minute > 59 || *second > 59 || is_digit(peek())) return false;
    const auto offset = std::chrono::hours(*hour) + std::chrono::minutes(*minute) + std::chrono::seconds(*second);
    has_signed_offset_ = true;
    if (has_second || offset > std::chrono::hours(14) || *minute % 15 != 0) has_unusual_offset_ = true;
    return set_offset(west ? -offset : offset);
  }

  bool set_offset(std::chrono::seconds offset) {
    return std::exchange(read_.offset, offset).value_or(offset) == offset;
  }

  bool set_half_of_day(bool afternoon) {
    constexpr std::chrono::hours kHalf(12);
    if (!read_.time || std::exchange(has_half_of_day_, true)) return false;
    std::chrono::seconds& seconds = read_.time->seconds;
    if (seconds >= kHalf + std::chrono::hours(1)) return false;
    seconds = seconds % kHalf + (afternoon ? kHalf : std::chrono::hours(0));
    return true;
  }

  bool take_word() {
    const std::string_view start = rest_, word = leading(is_letter);
    const auto is = [&](std::string_view other) { return equal_ignoring_case(word, other); };
    rest_.remove_prefix(word.size());
    if (is("t")) return has_date() && !read_.time;
    if (is("am") || is("pm")) return set_half_of_day(is("pm"));
    if (is("bc")) return !std::exchange(read_.before_christ, true);
    if (const auto month = number_among(kMonths, word)) return set_date_part(month_, month);
    if (is("at") || is("on") || is("ad") || number_among(kWeekdays, word)) {
      take_one_of(".");
      return true;
    }
    if (is("gmt") || is("utc") || is("ut")) {
      take_one_of(" ");
      if (peek() == '+' || peek() == '-') return take_offset();
    }
    rest_ = start;
    return take_zone(word);
  }

  // After a signed offset, as in Go's "+0800 CST", a name need not be known.
  bool take_zone(std::string_view letters) {
    if (!read_.zone.empty() && !read_.offset) return false;
    read_.zone = leading(is_in_zone);
    rest_.remove_prefix(read_.zone.size());
    if (const auto offset = fixed_zone_offset(read_.zone)) return set_offset(*offset);
    // POSIX's "JST-9" and "EST5" only repeat what the letters say.
    const auto offset = fixed_zone_offset(letters);
    const auto hours_west = parse_decimal<int>(read_.zone.substr(letters.size()));
    if (offset && hours_west && *offset == -std::chrono::hours(*hours_west)) return set_offset(*offset);
    if (!read_.offset || is_server_zone(read_.zone)) return true;
    return has_signed_offset_ && read_.zone == letters && !equal_ignoring_case(letters, "dst");
  }

  std::string_view rest_;
  WrittenTime read_;
  std::optional<unsigned> year_, month_, day_;
  bool has_signed_offset_ = false;
  bool has_unusual_offset_ = false;  // no zone of today is written so, and it is more likely a time
  bool has_half_of_day_ = false;
};

// A shortcut for "2026-01-02T03:04:05.678Z", also with a space, or without the fraction or the zone. Most times have
// that form. Nothing means only that the parser must decide.
std::optional<WrittenTime> parse_usual_time(std::string_view text) {
  constexpr std::string_view kForm = "0000-00-00T00:00:00";
  if (text.size() < kForm.size()) return std::nullopt;
  std::array<int, 6> parts{};
  int* part = parts.data();
  const char* next = text.data();
  for (const char expected : kForm) {
    const char c = *next++;
    if (expected == '0' && c >= '0' && c <= '9') {
      *part = (*part * 10) + (c - '0');
    } else if (c == expected || (c == ' ' && expected == 'T')) {
      ++part;
    } else {
      return std::nullopt;
    }
  }
  const auto [year, month, day, hour, minute, second] = parts;
  const auto date = std::chrono::year(year) / month / day;
  if (!date.ok() || minute > 59 || second > 60) return std::nullopt;
  WrittenTime read;
  read.date = date;
  text.remove_prefix(kForm.size());
  if (text.ends_with('Z')) {
    read.offset = std::chrono::seconds(0);
    text.remove_suffix(1);
  }
  if (!text.empty()) {
    if (text.front() != '.') return std::nullopt;
    text.remove_prefix(1);
    if (!std::ranges::all_of(text, [](char c) { return c >= '0' && c <= '9'; })) return std::nullopt;
  }
  read.time = {std::chrono::seconds((hour * 3600) + (minute * 60) + second),
               text.substr(0, text.find_last_not_of('0') + 1)};
  return read;
}

}  // namespace

bool is_server_zone(std::string_view name) {
  const std::string lower = in_lower_case(name);
  if (lower.find('/') == std::string::npos) return kServerZones.find(' ' + lower + ' ') != std::string_view::npos;
  return lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz/_-") == std::string::npos;
}

std::optional<WrittenTime> parse_written_time(std::string_view text) {
  const auto usual = parse_usual_time(text);
  return usual ? usual : WrittenTimeParser(text).parse();
}

}  // namespace holdfast
