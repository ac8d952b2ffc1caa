#include "appliance/gateway/refill/request_file.h"

#include <algorithm>

#include "crypto/digest.h"
#include "forwarder/hub_mark.h"

namespace holdfast {
namespace {

constexpr std::string_view kRequestsMagic = "HFQ1";
constexpr RefillId kDamagedRequestsId = 1;
constexpr std::int64_t kLatestRequestTime = INT64_MAX / 2;  // so that sums cannot overflow
// Release 0.7.0 stored this with each open request that had these options. It is a gap only without the later fields.
constexpr const char* kPlaceholderGap =
    "this version of the hub ignores --replace and --delivered-since. Upgrade and restart it, and start the refill "
    "again";

struct RequestWriter {
  void field(std::uint64_t value) { out.number(value); }
  void field(RefillState state) { out.number(static_cast<std::uint64_t>(state)); }
  void field(Nanoseconds time) {
    out.number(static_cast<std::uint64_t>(std::clamp<std::int64_t>(time.count(), 0, kLatestRequestTime)));
  }
  void field(const std::optional<std::uint64_t>& value) { out.number(value ? *value + 1 : 0); }
  void field(const std::string& text) { out.text(text); }
  template <typename Item>
  void field(const std::vector<Item>& items) {
    out.number(items.size());
    for (const Item& item : items) field(item);
  }
  static bool has_ended() { return false; }

  VarintWriter out;
};

struct RequestReader {
  void field(std::uint64_t& value) { value = in.number(); }
  void field(bool& flag) { flag = in.number(1) == 1; }
  void field(RefillState& state) {
    state = static_cast<RefillState>(in.number(static_cast<std::uint64_t>(RefillState::cancelled)));
  }
  void field(Nanoseconds& time) { time = Nanoseconds(in.number(kLatestRequestTime)); }
  void field(std::optional<std::uint64_t>& value) {
    if (const std::uint64_t stored = in.number(); stored > 0) value = stored - 1;
  }
  void field(std::string& text) { text = in.text(); }
  template <typename Item>
  void field(std::vector<Item>& items) {
    for (std::uint64_t left = in.number(); left > 0 && in.good(); --left) field(items.emplace_back());
  }
  bool has_ended() const { return in.done(); }

  VarintReader in;
};

// Returns false for a request as release 0.6.0 wrote it.
bool visit_request_fields(auto& request, auto& codec) {
  const auto visit = [&codec](auto&... values) { (codec.field(values), ...); };
  auto& attempt = request.attempt;
  visit(request.id, request.targets, request.period.since, request.period.until, request.allows_repeats,
        request.is_automatic, request.is_cleared, request.state, request.gap, request.ended_at, request.after_loss,
        request.restarts);
  visit(attempt.id, attempt.spool, attempt.state, attempt.sent, attempt.total, attempt.copies.received,
        attempt.copies.unwanted, attempt.copies.already_there, attempt.hub.digest, attempt.hub.run, attempt.delivered);
  if (codec.has_ended()) return false;
  visit(request.period.by_delivery, request.arrived_since, request.is_only_too_early, attempt.copies.is_unchecked,
        request.includes_dropped, request.has_left_out_dropped);
  return true;
}

}  // namespace

Bytes encode_site_requests(const SiteRequests& site) {
  RequestWriter body;
  body.field(site.seen_loss);
  body.field(site.abandoned);
  for (const SiteRequest& request : site.requests) {
    RequestWriter one;
    visit_request_fields(request, one);
    body.out.text(as_text(one.out.bytes()));
  }
  VarintWriter file;
  file.raw(as_bytes(kRequestsMagic));
  write_fixed(file, crc32c(body.out.bytes()));
  file.text(as_text(body.out.bytes()));
  return file.bytes();
}

SiteRequests decode_site_requests(ByteView bytes) {
  VarintReader file(bytes);
  const bool has_magic = as_text(file.raw(kRequestsMagic.size())) == kRequestsMagic;
  const auto checksum = read_fixed<std::uint32_t>(file);
  const ByteView content = as_bytes(file.text());
  RequestReader body{VarintReader(has_magic && crc32c(content) == checksum ? content : ByteView())};
  SiteRequests site;
  body.field(site.seen_loss);
  body.field(site.abandoned);
  while (body.in.good() && !body.in.done()) {
    RequestReader one{VarintReader(as_bytes(body.in.text()))};
    SiteRequest& request = site.requests.emplace_back();
    if (visit_request_fields(request, one) && request.gap == kPlaceholderGap) request.gap.clear();
    if (!one.in.good()) body.in.fail();
  }
  if (body.in.good()) return site;
  SiteRequest lost{kDamagedRequestsId};
  lost.give_up("the file of the site's requests was damaged. Check the hub's disk, and start them again", {});
  return {{lost}};
}

}  // namespace holdfast
