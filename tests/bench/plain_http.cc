#include "tests/bench/plain_http.h"

#include <curl/curl.h>

#include <memory>
#include <vector>

#include "spool/base/check.h"
#include "tests/bench/meter.h"

namespace holdfast {
namespace {

using Easy = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;
using Multi = std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)>;
using Lines = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

Lines lines_of(const std::vector<Header>& headers) {
  curl_slist* lines = curl_slist_append(nullptr, "Expect:");
  for (const Header& header : headers) lines = curl_slist_append(lines, (header.name + ": " + header.value).c_str());
  return {lines, &curl_slist_free_all};
}

std::size_t ignore(char*, std::size_t, std::size_t size, void*) {
  return size;
}

Easy new_handle() {
  Easy easy(curl_easy_init(), &curl_easy_cleanup);
  curl_easy_setopt(easy.get(), CURLOPT_POST, 1L);
  curl_easy_setopt(easy.get(), CURLOPT_WRITEFUNCTION, &ignore);
  curl_easy_setopt(easy.get(), CURLOPT_PROXY, "");
  return easy;
}

void ask(CURL* easy, const HttpRequest& request, curl_slist* lines) {
  curl_easy_setopt(easy, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(easy, CURLOPT_HTTPHEADER, lines);
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, request.body.data());
  curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
}

void check_answer(const CURLMsg& message, long wanted) {
  long status = 0;
  CHECK(message.data.result == CURLE_OK);
  CHECK(curl_easy_getinfo(message.easy_handle, CURLINFO_RESPONSE_CODE, &status) == CURLE_OK);
  CHECK(status == wanted);
}

}  // namespace

double plain_http_rate(std::span<const HttpRequest> requests, std::uint64_t count, std::size_t at_once, long status) {
  static const bool set_up = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
  CHECK(set_up);
  std::vector<Lines> headers;
  for (const HttpRequest& request : requests) headers.push_back(lines_of(request.headers));
  std::vector<Easy> handles;
  const Multi multi(curl_multi_init(), &curl_multi_cleanup);
  curl_multi_setopt(multi.get(), CURLMOPT_MAXCONNECTS, static_cast<long>(at_once));
  std::uint64_t sent = 0, answered = 0;
  const auto send = [&](CURL* easy) {
    if (sent == count) return;
    const std::size_t place = sent++ % requests.size();
    ask(easy, requests[place], headers[place].get());
    CHECK(curl_multi_add_handle(multi.get(), easy) == CURLM_OK);
  };
  while (handles.size() < at_once) send(handles.emplace_back(new_handle()).get());
  Meter meter(count);
  while (answered < count) {
    int running = 0, left = 0;
    CHECK(curl_multi_perform(multi.get(), &running) == CURLM_OK);
    const std::uint64_t before = answered;
    while (const CURLMsg* message = curl_multi_info_read(multi.get(), &left)) {
      CURL* const easy = message->easy_handle;
      check_answer(*message, status);
      curl_multi_remove_handle(multi.get(), easy);  // the message goes with it
      meter.see(++answered);
      send(easy);
    }
    if (answered == before) CHECK(curl_multi_poll(multi.get(), nullptr, 0, 1000, nullptr) == CURLM_OK);
  }
  return meter.rate();
}

}  // namespace holdfast
