#include "appliance/intake/state/source_ids.h"

#include <gtest/gtest.h>

#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using Sources = std::vector<KnownSource>;

KnownSource reads(const char* name, const char* place, const char* detail = "", const char* kind = "kind") {
  return {name, {kind, place, detail}};
}

// The ids after the last of these configurations. A '?' marks a source that may have been renamed.
std::string ids_after(const std::vector<Sources>& edits, Sources known = {}) {
  for (const Sources& configured : edits) known = match_sources(known, configured);
  std::string text;
  for (const KnownSource& source : known) {
    if (!source.is_removed) text.append(source.id).append(source.may_be_renamed ? "? " : " ");
  }
  return text;
}

TEST(SourceIds, FollowTheInput_AndThenTheName) {
  const Sources two{reads("a", "1"), reads("b", "2")};
  EXPECT_EQ(ids_after({two, {reads("b", "1"), reads("a", "2")}}), "a b ");
  EXPECT_EQ(ids_after({two, {reads("c", "2")}, {reads("d", "2", "other topics")}}), "b ");
  EXPECT_EQ(ids_after({two, {reads("a", "3"), reads("b", "2", "", "other kind")}}), "a b ");
  EXPECT_EQ(ids_after({two, {reads("a", "3"), reads("c", "1"), reads("b", "2")}}), "a-2 a b ");
  EXPECT_EQ(ids_after({two, {}, {reads("c", "2"), reads("d", "4")}}), "b d ");
  EXPECT_EQ(ids_after({two, {reads("a", "1")}, {reads("a", "2")}}), "a ") << "it keeps its own session";
}

TEST(SourceIds, AmbiguousEdit_IsMarked_AndCanBeUndone) {
  const Sources before{reads("a", "1", "x"), reads("b", "1", "y")}, after{reads("c", "1", "v"), reads("d", "1", "w")};
  EXPECT_EQ(ids_after({before, {reads("c", "1", "y"), reads("d", "1", "w")}}), "b a ");
  EXPECT_EQ(ids_after({before, after}), "c? d? ");
  EXPECT_EQ(ids_after({before, after, after}), "c d ");
  EXPECT_EQ(ids_after({before, after, before}), "a b ");
}

TEST(SourceIds, StateWithoutAPlace_GoesToItsName_OrToTheOnlyCandidate) {
  const Sources old{{"a", {"kind"}, "a"}};
  EXPECT_EQ(ids_after({{reads("b", "1"), reads("a", "2")}}, old), "b a ");
  EXPECT_EQ(ids_after({{reads("b", "1"), reads("c", "2", "", "other kind")}}, old), "a c ");
  EXPECT_EQ(ids_after({{reads("b", "1"), reads("c", "2")}}, old), "b? c? ");
}

TEST(SourceIds, PowerLossAtAnyStepOfASave_GivesTheSameIds) {
  const Sources before = match_sources({}, {reads("a", "1"), reads("b", "2")});
  const Sources edited{reads("b", "1"), reads("c", "2"), reads("a", "3")};
  bool saved = false;
  for (std::uint64_t step = 1; !saved; ++step) {
    for (std::uint64_t seed = 1; seed <= 8; ++seed) {
      SimulatedFileSystem files(seed);
      const SourceStateFile file(files, kSourceIdsName, kSourceIdsKind);
      ASSERT_TRUE(save_known_sources(file, before).ok());
      files.fail_at(files.steps() + step, {});
      saved = save_known_sources(file, match_sources(before, edited)).ok() && step > 32;  // a failed read is ignored
      files.clear_faults();
      files.lose_power(seed);
      EXPECT_EQ(ids_after({edited}, load_known_sources(file)), "a b a-2 ") << step;
    }
  }
}

}  // namespace
}  // namespace holdfast
