#include "tests/support/servers/http_inbox.h"

#include <boost/json.hpp>
#include <charconv>
#include <sstream>

namespace holdfast {
namespace {

namespace json = boost::json;

constexpr std::string_view kVerify = "/held?key=";

struct Line {
  std::string key;
  std::string payload;
};

Line read_line(const std::string& text) {
  const json::object line = json::parse(text).as_object();
  return {std::string(line.at("key").as_string()), "base64:" + std::string(line.at("payload").as_string())};
}

// Of a query: every %XX as its byte.
std::string unescaped(std::string_view text) {
  std::string bytes;
  for (std::size_t at = 0; at < text.size(); ++at) {
    unsigned byte = static_cast<unsigned char>(text[at]);
    if (text[at] == '%') {
      std::from_chars(text.data() + at + 1, text.data() + std::min(at + 3, text.size()), byte, 16);
      at += 2;
    }
    bytes.push_back(static_cast<char>(byte));
  }
  return bytes;
}

}  // namespace

HttpInbox::HttpInbox(Takes takes, Keeps keeps)
    : takes_(takes), keeps_(keeps), stub_([this](const StubRequest& request) { return answer(request); }) {}

std::multimap<std::string, std::string> HttpInbox::held() const {
  const std::lock_guard lock(mutex_);
  return held_;
}

std::size_t HttpInbox::arrivals(const std::string& key) const {
  const std::lock_guard lock(mutex_);
  return arrivals_.count(key);
}

void HttpInbox::refuse(const std::string& payload) {
  const std::lock_guard lock(mutex_);
  refused_.insert(payload);
}

void HttpInbox::answer_all(StubAnswer answer) {
  stub_.answer_with([answer](const StubRequest&) { return answer; });
}

void HttpInbox::well() {
  stub_.answer_with([this](const StubRequest& request) { return answer(request); });
}

HttpInbox::Taken HttpInbox::take(const std::string& key, const std::string& payload) {
  const std::lock_guard lock(mutex_);
  arrivals_.insert(key);
  if (refused_.contains(payload)) return Taken::refused;
  if (keeps_ == Keeps::nothing) return Taken::fresh;
  const auto there = held_.find(key);
  if (there != held_.end() && keeps_ != Keeps::each_time)
    return there->second == kept(payload) ? Taken::again : Taken::otherwise;
  held_.emplace(key, kept(payload));
  return Taken::fresh;
}

std::string HttpInbox::kept(const std::string& payload) const {
  return keeps_ == Keeps::altered ? payload + '!' : payload;
}

StubAnswer HttpInbox::verify(const StubRequest& request) {
  const std::string key = unescaped(std::string_view(request.path).substr(kVerify.size()));
  const std::lock_guard lock(mutex_);
  const std::string as_sent = keeps_ == Keeps::altered ? ",\"as_sent\":false" : "";
  if (request.method == "GET") return {200, {}, "{\"copies\":" + std::to_string(held_.count(key)) + as_sent + "}"};
  return {held_.erase(key) > 0 ? 204 : 404, {}, ""};
}

StubAnswer HttpInbox::answer(const StubRequest& request) {
  if (request.path.starts_with(kVerify)) return verify(request);
  if (takes_ == Takes::batch) return answer_batch(request);
  const Line line =
      takes_ == Takes::raw ? Line{request.header("idempotency-key"), request.body} : read_line(request.body);
  switch (take(line.key, line.payload)) {
    case Taken::fresh:
      return {201, {}, "stored"};
    case Taken::again:
      return {200, {{"Idempotent-Replayed", "true"}}, "stored"};
    case Taken::otherwise:
      return {422, {}, "that key is taken"};
    case Taken::refused:
      break;
  }
  return {400, {}, "not in this shape"};
}

StubAnswer HttpInbox::answer_batch(const StubRequest& request) {
  std::istringstream lines(request.body);
  json::array verdicts;
  for (std::string text; std::getline(lines, text);) {
    const Line line = read_line(text);
    const Taken taken = take(line.key, line.payload);
    if (taken == Taken::refused) return {400, {}, "one of them is not in this shape"};
    const char* verdict = taken == Taken::fresh ? "accepted" : taken == Taken::again ? "duplicate" : "conflict";
    verdicts.push_back({{"key", line.key}, {"verdict", verdict}});
  }
  return {200, {{"Content-Type", "application/json"}}, json::serialize(json::object{{"verdicts", verdicts}})};
}

}  // namespace holdfast
