// The running program's status page in a browser, and `holdfast demo --web`.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "appliance/cli/demo/child_process.h"
#include "appliance/service/web/html.h"
#include "appliance/service/web/web_service.h"
#include "tests/integration/scene.h"
#include "tests/support/net/free_port.h"
#include "tests/support/temporary_directory.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

// Only the site name may hold markup. Other names are long and cannot be broken at a space.
constexpr const char* kMarkupSite = "<script>alert(1)<!--<img&src=x>'&amp;<h1>";

// Prints what the browser made of the page in each frame. The frames have no
// Content-Security-Policy, so injected markup would take effect.
constexpr const char* kMeasureScript = R"js(
onload = () => {
  const results = [...document.querySelectorAll('iframe')].map(frame => {
    const page = frame.contentDocument, box = selector => page.querySelector(selector).getBoundingClientRect();
    const width = page.documentElement.clientWidth;
    return {
      size: frame.width,
      headline: page.querySelector('h1').innerText.trim(),
      site: page.querySelector('header b').innerText,
      overflow: page.documentElement.scrollWidth - width,
      injected: page.querySelectorAll('script, img').length + page.querySelectorAll('h1').length - 1,
      requests: frame.contentWindow.performance.getEntriesByType('resource').length,
      action_visible: box('.action').top < frame.height,
      backlog: [...page.querySelectorAll('.safety, #figures dl > div')]
        .filter(one => /queued record|^Backlog/.test(one.innerText))
        .filter(one => one.getBoundingClientRect().bottom <= frame.height)
        .map(one => one.innerText).join(' '),
      chart_share: box('.chart svg').width / width,
      columns: box('#sources').top === box('#targets').top ? 2 : 1,
    };
  });
  document.body.textContent = `RESULTS ${encodeURIComponent(JSON.stringify(results))} END`;
};
)js";

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::string percent_decoded(const std::string& text) {
  std::string out;
  for (std::size_t at = 0; at < text.size(); at += text[at] == '%' ? 3 : 1)
    out += text[at] == '%' ? static_cast<char>(std::stoi(text.substr(at + 1, 2), nullptr, 16)) : text[at];
  return out;
}

// One entry for each page and size.
Json measure_in_chromium(const std::vector<std::string>& pages) {
  const TemporaryDirectory directory;
  {
    std::ofstream harness(directory / "harness.html");
    harness << "<!doctype html><meta charset=utf-8><script>" << kMeasureScript << "</script>";
    for (std::string page : pages) {
      std::ranges::replace(page, '\n', ' ');
      for (const char* size : {"width=320 height=568", "width=1280 height=800"})
        harness << "<iframe " << size << " srcdoc=\"" << Html(page).source() << "\"></iframe>";
    }
  }
  std::vector<std::string> command{"chromium", "--headless", "--disable-gpu", "--disable-quic", "--no-first-run"};
  command.insert(command.end(), {"--disable-background-networking", "--disable-component-update", "--disable-sync"});
  if (::geteuid() == 0) command.emplace_back("--no-sandbox");
  command.insert(command.end(),
                 {"--user-data-dir=" + directory / "profile", "--dump-dom", "file://" + directory / "harness.html"});
  const ProgramAnswer browser = run_program(command, kPatience);
  const std::size_t begin = browser.out.find("RESULTS %");
  EXPECT_NE(begin, std::string::npos) << browser.err;
  if (begin == std::string::npos) return {};
  const std::string encoded = browser.out.substr(begin, browser.out.rfind(" END") - begin);
  return parse_json(percent_decoded(encoded.substr(encoded.find('%')))).value_or(Json());
}

class StatusPage : public testing::Test {
 protected:
  void SetUp() override {
    scene_.box.configure({.tables = nats_source(scene_.edge.url(), kEdgeStream) +
                                    nats_target(target_, scene_.hub.url()) + route({kSubject}, {target_}) +
                                    fmt::format("[web]\nlisten = \"127.0.0.1:{}\"\n\n", port_),
                          .site = kMarkupSite});
    scene_.box.start();
  }

  // The page, once it has the text.
  std::string page_with(const std::string& text) const {
    std::string page;
    EXPECT_TRUE(eventually([&] { return has(page = web_request(port_, "/?refresh=off").body, text); })) << page;
    return page;
  }

  std::optional<double> metric(const std::string& series) const {
    return metric_value(web_request(port_, "/metrics").body, series);
  }

  const std::string target_ = std::string(64, 'W');
  Scene scene_;
  const int port_ = free_port();
};

TEST_F(StatusPage, InEachState_FitsAPhoneAndADesktop_AndShowsNoMessageContent) {
  const std::vector<std::string> headlines{"All is well", "Waiting for " + target_.substr(0, 28) + "…",
                                           "Needs attention"};
  std::vector<std::string> pages{page_with(headlines[0])};

  scene_.hub.kill();
  scene_.publish(1, 25);
  ASSERT_TRUE(taken(scene_.box, 25));
  pages.push_back(page_with(headlines[1]));
  EXPECT_TRUE(eventually([&] { return metric("holdfast_backlog_records") == 25; }));
  page_with(" ago</b><small>from edge");
  EXPECT_TRUE(has(pages.back(), "nats · " + scene_.hub.url()));
  EXPECT_EQ(web_request(port_, "/live").status, 200);
  EXPECT_EQ(web_request(port_, "/ready").status, 200);

  JetStreamClient(scene_.edge.url()).publish("telemetry.private-subject", "private-payload");
  pages.push_back(page_with("no_route"));
  EXPECT_EQ(metric("holdfast_quarantine_reason_records{reason=\"no_route\"}"), 1);
  for (const std::string& text : {pages.back(), web_request(port_, "/metrics").body})
    EXPECT_FALSE(has(text, "private-") || has(text, "telemetry")) << text;

  scene_.edge.kill();
  EXPECT_TRUE(eventually([&] { return web_request(port_, "/ready").status == 503; }));
  EXPECT_EQ(web_request(port_, "/live").status, 200);

  if (find_program("chromium").empty()) GTEST_SKIP() << "chromium is not installed";
  const Json results = measure_in_chromium(pages);
  ASSERT_EQ(results.list().size(), 2 * pages.size());
  for (std::size_t index = 0; index < results.list().size(); ++index) {
    const Json& seen = results.list()[index];
    SCOPED_TRACE(json_text(seen));
    EXPECT_EQ(seen["headline"].text(), headlines[index / 2]);
    EXPECT_EQ(seen["site"].text(), kMarkupSite);
    EXPECT_EQ(seen["overflow"].number(), 0);
    EXPECT_EQ(seen["injected"].number(), 0);
    EXPECT_EQ(seen["requests"].number(), 0);
    EXPECT_TRUE(seen["action_visible"].flag());
    EXPECT_TRUE(has(seen["backlog"].text(), index < 2 ? "0" : "25")) << "the first screen shows the backlog";
    EXPECT_GT(seen["chart_share"].number(), 0.6);
    EXPECT_EQ(seen["columns"].count(), 1 + index % 2);
  }
}

TEST_F(StatusPage, Chart_SurvivesAKill) {
  scene_.hub.kill();
  scene_.publish(1, 25);
  ASSERT_TRUE(eventually([&] {
    const BacklogHistory saved = load_history(scene_.box.state() + "/backlog.history");
    return !saved.points(0).empty() && saved.points(0).back().records == 25;
  }));
  scene_.box.kill9();
  ASSERT_EQ(scene_.box.command({"spool", "discard", "all", "--reason", "test"}).code, 0);
  scene_.box.start();
  page_with("peak 25, now 0");
  EXPECT_EQ(scene_.box.terminate(), 0);
}

TEST(WebDemo, FillsAndDrainsUntilInterrupted) {
  const TemporaryDirectory directory;
  const int port = free_port();
  Program demo;
  demo.start({holdfast_binary(), "demo", "--web", std::to_string(port), "--messages", "100"},
             {directory / "out", directory / "err"});
  const auto backlog = [&] {
    return metric_value(web_request(port, "/metrics").body, "holdfast_backlog_records").value_or(-1);
  };
  const auto sees = [&](const std::function<bool()>& condition) {
    return eventually([&] { return condition() || !demo.running(); }, kPatience, std::chrono::milliseconds(50)) &&
           demo.running();
  };
  ASSERT_TRUE(sees([&] { return backlog() >= 50 && has(web_request(port, "/").body, "Waiting for hub"); }))
      << file_text(directory / "err");
  EXPECT_TRUE(has(file_text(directory / "out"), fmt::format("http://127.0.0.1:{}/", port)));

  const ProgramAnswer second = run_program({holdfast_binary(), "demo", "--web", std::to_string(port)});
  EXPECT_EQ(second.code, 1);
  EXPECT_TRUE(has(second.err, std::to_string(port))) << second.err;

  ASSERT_TRUE(sees([&] { return backlog() < 20 && has(web_request(port, "/").body, "All is well"); }))
      << file_text(directory / "err");
  demo.signal(SIGINT);
  EXPECT_EQ(demo.wait(kPatience), 0) << file_text(directory / "err");
  EXPECT_TRUE(has(file_text(directory / "out"), "reached the hub"));
  EXPECT_EQ(web_request(port, "/live").status, 0);
  EXPECT_EQ(run_program({holdfast_binary(), "demo", "--web", "nonsense"}).code, 2);
}

}  // namespace
}  // namespace holdfast
