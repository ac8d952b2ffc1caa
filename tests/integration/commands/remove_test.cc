// `holdfast remove`, for a device and for a gateway.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>
#include <thread>

#include "appliance/base/json.h"
#include "tests/integration/shell.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

class RemoveCommand : public testing::Test {
 protected:
  std::string config() const { return file_text(shell_ / "box/holdfast.toml"); }
  void edit(const std::string& text) const { std::ofstream(shell_ / "box/holdfast.toml", std::ios::binary) << text; }
  std::string add(const std::string& options) const { return shell_.ok("holdfast add -c box " + options); }
  void send(int number) const { shell_.ok(fmt::format("printf {} | holdfast send pump.7 -c box", number)); }
  Json status() const { return parse_json(shell_.run("holdfast status -c box --json").out).value_or(Json()); }

  // Also checks that a dry run predicts the result.
  std::string remove(const std::string& arguments) const {
    const std::string command = "holdfast remove -c box " + arguments;
    shell_.ok(command + " --dry-run | patch -s --binary -o predicted box/holdfast.toml");
    std::string output = shell_.ok(command);
    EXPECT_EQ(config(), file_text(shell_ / "predicted"));
    return output;
  }

  std::string refusal(const std::string& arguments, int code = 1) const {
    const std::string before = config();
    const ProgramAnswer answer = shell_.run("holdfast remove -c box " + arguments);
    EXPECT_EQ(answer.code, code) << answer.out << answer.err;
    EXPECT_EQ(config(), before);
    return answer.err;
  }

  Shell shell_;
};

TEST_F(RemoveCommand, WhatWasAdded_LeavesTheFileAsItWas_WithEitherLineEnd) {
  shell_.init("box --to out --ignore noise");
  const std::string plain = replaced(config(), {{"\n# These messages", "\n# ---- my routes ----\n\n# These messages"}});
  for (const std::string& original : {plain, replaced(plain, {{"\n", "\r\n"}})}) {
    edit(original);
    add("--to postgres://u@localhost:1/plant --column n:int");
    add("--from ./logs --follow --name own --to own");
    EXPECT_CONTAINS(refusal("own", 2), "--source or --target");
    EXPECT_CONTAINS(remove("own --source"), "Target own gets no new messages");
    remove("own");
    remove("db");
    EXPECT_EQ(config(), original);
  }
}

TEST_F(RemoveCommand, Name_LeavesListsOfAnyLayout_AndTheirComments) {
  shell_.init("box --to out");
  add("--to copy --name copy");
  const std::string base = config();
  for (const auto& [before, after] :
       Replacements{{"['copy', 'out']  # both", "['out']  # both"},
                    {"[ 'out' ,'copy', ]", "[ 'out' , ]"},
                    {"[\n  'copy',\n  'out',\n]", "[\n  'out',\n]"},
                    {"[\n  'out',  # a\n  'copy'  # b\n]", "[\n  'out',  # a\n    # b\n]"}}) {
    edit(fmt::format("{}[[route]]\nsubjects = ['>']\ntargets = {}", base, before));
    remove("copy");
    EXPECT_TRUE(config().ends_with("targets = " + after)) << config();
  }
}

TEST_F(RemoveCommand, RouteOfItsOwn_GoesOnlyIfLaterRoutesDeliverAllItsMessages) {
  shell_.init("box --to out");
  add("--to siren --name siren");
  const std::string base = config() + "[[route]]\nsubjects = ['alarm.>']\ntargets = ['siren']\n";
  const std::string rest = "[[route]]\nsubjects = ['>']\ntargets = ['out']\n";
  for (const std::string& later : {std::string("[[route]]\nsubjects = ['alarm.*']\ntargets = ['out']\n"),
                                   "[[route]]\nsubjects = ['alarm.test']\nignore = true\n" + rest}) {
    edit(base + later);
    EXPECT_CONTAINS(refusal("siren"), "that match alarm.> would have no target");
  }
  edit(base + "[[route]]\nsubjects = ['noise']\nignore = true\n" + rest);
  EXPECT_CONTAINS(remove("siren"), "that match alarm.> now go to out");
  EXPECT_EQ(config().find("siren"), std::string::npos);
}

TEST_F(RemoveCommand, LastRequiredTarget_Stays_ButTheLastSourceCanGo) {
  shell_.init("box --to out");
  EXPECT_CONTAINS(refusal("out"), "add --replace out");
  EXPECT_CONTAINS(refusal("other", 2), "source devices, target out");
  add("--to copy --name copy");
  edit(replaced(config(), {{"name = \"copy\"", "name = \"copy\"\nrequired = false"}}));
  EXPECT_CONTAINS(refusal("out"), "target.required");
  shell_.start();
  EXPECT_CONTAINS(remove("devices"), "nothing is received");
  EXPECT_TRUE(status()["sources"].list().empty());
}

TEST_F(RemoveCommand, TargetWithABacklog_IsRefused_WhetherOrNotTheServiceRuns) {
  const HttpStub down([](const StubRequest&) { return StubAnswer{503, {}, ""}; });
  shell_.init("box --to " + down.url());
  shell_.start();
  send(1);
  add("--to out");
  const std::string dry_run = "holdfast remove -c box api --dry-run";
  EXPECT_CONTAINS(shell_.ok(dry_run), "refuses as long as this holds: target api still has 1 record queued");
  EXPECT_CONTAINS(refusal("api"), "spool retarget api OTHER");
  shell_.stop();
  EXPECT_CONTAINS(shell_.ok(dry_run), "still has 1 record queued");
  EXPECT_EQ(shell_.ok(dry_run + " --force").find("refuses"), std::string::npos);
  EXPECT_CONTAINS(refusal("api"), "still has 1 record queued");
  shell_.ok("holdfast spool retarget api out -c box");
  EXPECT_CONTAINS(remove("api"), "not running");
  shell_.start();
  shell_.expect_delivered({"1"});
}

TEST_F(RemoveCommand, LastSourceOfATarget_MentionsABacklogThatExists) {
  const HttpStub down([](const StubRequest&) { return StubAnswer{503, {}, ""}; });
  shell_.init("box --to " + down.url());
  shell_.start();
  send(1);
  EXPECT_CONTAINS(remove("devices"), "Target api still delivers its backlog, but gets no new messages");
}

TEST_F(RemoveCommand, MqttSubscriber_NamesTheSessionThatItLeaves) {
  shell_.init("box --site barn --from mqtt://127.0.0.1:1 --to out");
  const std::string original = config();
  EXPECT_CONTAINS(remove("broker"), "mosquitto_sub -h 127.0.0.1 -p 1 -i holdfast-barn-broker -t none -E");
  edit(replaced(original, {{"\ntopics = ", "\nclient_id = 'mine'\ntopics = "}}));
  EXPECT_CONTAINS(remove("broker"), "the client id mine.");
}

TEST_F(RemoveCommand, Force_LeavesTheBacklogQueued) {
  const HttpStub down([](const StubRequest&) { return StubAnswer{503, {}, ""}; });
  shell_.init("box --to " + down.url());
  shell_.start();
  send(1);
  add("--to out");
  remove("api --force");
  send(2);
  shell_.ok("holdfast spool retarget api out -c box");
  shell_.expect_delivered({"1", "2"});
}

TEST_F(RemoveCommand, TargetThatRejectedARecord_IsRefusedUntilThatHasLeftTheQuarantine) {
  shell_.init("box --to out");
  const HttpStub picky([](const StubRequest& request) { return StubAnswer{request.body == "1" ? 422 : 204, {}, ""}; });
  add("--to " + picky.url());
  shell_.start();
  send(1);
  ASSERT_TRUE(eventually(
      [&] {
        send(2);
        return status()["quarantine"]["records"].count() == 1;
      },
      kLimit, kPause));
  shell_.ok("holdfast sync -c box || true");
  EXPECT_CONTAINS(refusal("api"), "quarantine requeue target=api");
  shell_.ok("holdfast quarantine drop all -c box");
  remove("api");
}

TEST_F(RemoveCommand, BusyTarget_GetsEveryRecordThatWasAcceptedForIt) {
  const std::string address = free_address();
  shell_.init("box --to out --listen " + address);
  add("--to lake --name lake --batch");
  shell_.start();
  std::atomic<int> sent = 0;
  std::jthread producer([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) shell_.ok(fmt::format("curl -fs -d {} http://{}/a", ++sent, address));
  });
  ASSERT_TRUE(eventually([&] { return sent > 3; }, kLimit, kPause));
  EXPECT_CONTAINS(remove("lake"), "Reloaded");
  producer.request_stop();
  producer.join();
  shell_.ok("holdfast sync -c box");
  EXPECT_EQ(status()["backlog"]["records"].count(), 0U);
  EXPECT_EQ(std::ssize(files_below(shell_ / "out")), sent);
  EXPECT_EQ(shell_.ok("zcat lake/*/*.gz | grep -c '\"payload\":[123]}'"), "3\n");
}

TEST_F(RemoveCommand, UnfinishedLargeFile_KeepsItsSource) {
  shell_.init("box --from ./drop --to out --site s");
  edit(replaced(config(), {{"#ready", "ready"}, {"above = \"64MiB", "above = \"8MiB"}}));
  shell_.ok("head -c 9000000 /dev/urandom > drop/film && rmdir out");
  shell_.start();
  ASSERT_TRUE(eventually([&] { return status()["backlog"]["records"].count() > 0; }, kLimit, kPause));
  shell_.stop();
  EXPECT_CONTAINS(refusal("drop"), "has not been joined yet");
  shell_.ok("mkdir out && holdfast sync -c box");
  remove("drop");
  EXPECT_EQ(fs::file_size(shell_ / "out/s/film"), 9'000'000U);
}

TEST_F(RemoveCommand, Gateway_LosesATarget_WithOrWithoutASpool) {
  for (const char* mode : {"", "--spool"}) {
    Shell shell;
    shell.ok(fmt::format("holdfast gateway init hub {} --to out --listen {} --web {}", mode, free_address(),
                         free_address()));
    const std::string original = file_text(shell / "hub/gateway.toml");
    shell.start("holdfast gateway -c hub/gateway.toml");
    ASSERT_TRUE(eventually([&] { return shell.run("holdfast reload -c hub").code == 0; }, kLimit, kPause));
    shell.ok("holdfast add -c hub --to copy --name copy");
    EXPECT_CONTAINS(shell.ok("holdfast remove copy -c hub"), "Reloaded");
    EXPECT_EQ(file_text(shell / "hub/gateway.toml"), original);
  }
}

}  // namespace
}  // namespace holdfast
