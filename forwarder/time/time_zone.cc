#include "forwarder/time/time_zone.h"

#include <string>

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

}  // namespace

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

bool is_server_zone(std::string_view name) {
  const std::string lower = in_lower_case(name);
  if (lower.find('/') == std::string::npos) return kServerZones.find(' ' + lower + ' ') != std::string_view::npos;
  return lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz/_-") == std::string::npos;
}

}  // namespace holdfast
