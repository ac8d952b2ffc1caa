#include "appliance/service/config/route_reach.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

using Patterns = std::vector<std::string>;

TEST(TakeAll, PatternsShareASubjectBetweenThem) {
  EXPECT_TRUE(take_all({"a.>"}, "a.>"));
  EXPECT_TRUE(take_all({"a.*", "a.*.>"}, "a.>"));
  EXPECT_TRUE(take_all({"a.*", "a.*.*", "a.*.*.>", "b"}, "a.>"));
  EXPECT_TRUE(take_all({"*", "*.>"}, ">"));
  EXPECT_TRUE(take_all({"a.*", "a.*.>"}, "a.b"));
  EXPECT_FALSE(take_all({"a.*"}, "a.>"));
  EXPECT_FALSE(take_all({"a.*.>"}, "a.>"));
  EXPECT_FALSE(take_all({"a.*", "a.*.*"}, "a.>")) << "what has three tokens more";
  EXPECT_FALSE(take_all({"a.*", "a.b.>"}, "a.>"));
  EXPECT_FALSE(take_all({"a.b", "a.c"}, "a.*")) << "there are more tokens than any list has";
  EXPECT_FALSE(take_all({}, ">"));
}

// One source of some subjects, routes of others, each to a target of its own.
struct Land {
  explicit Land(Patterns subjects, std::vector<Patterns> routes) {
    config.sources.emplace_back().subjects = std::move(subjects);
    for (Patterns& taken : routes) {
      const std::string name = "t" + std::to_string(config.targets.size());
      config.targets.emplace_back().name = name;
      RouteConfig& route = config.routes.emplace_back();
      route.subjects = std::move(taken);
      route.targets = {name};
    }
  }
  // The places of the routes that the source reaches; targets agree.
  std::string reached() const {
    std::string places;
    for (std::size_t i = 0; i < config.routes.size(); ++i) {
      const bool is = reaches(config, config.sources[0], config.routes[i]);
      EXPECT_EQ(reaches(config, config.sources[0], config.targets[i]), is);
      if (is) places += std::to_string(i);
    }
    return places;
  }
  Config config;
};

TEST(Reaches, IsWhatTheSourceMayBring_AndNoRouteBeforeTakes) {
  EXPECT_EQ(Land({"a.>"}, {{"a.b"}, {"b.>"}, {"*.b"}, {"a.*"}, {">"}}).reached(), "034");
  EXPECT_EQ(Land({"a.*"}, {{"*.b"}, {"*.c", "a.b"}, {"a.*"}, {"a.>"}}).reached(), "012");
  EXPECT_EQ(Land({}, {{"a"}, {"a"}, {"b.>"}}).reached(), "02") << "without subjects, whatever the stream has";
  EXPECT_EQ(Land({"a"}, {{"a.>"}, {"*"}}).reached(), "1");
}

TEST(Reaches, WithoutRoutes_EveryTarget) {
  Land land({"a"}, {{"b"}});
  land.config.routes.clear();
  EXPECT_TRUE(reaches(land.config, land.config.sources[0], land.config.targets[0]));
}

}  // namespace
}  // namespace holdfast
