// The headers of pieces, and the filter that keeps pieces from a target.
#include "forwarder/clients/pieces/piece_filter.h"

#include <map>
#include <set>

#include "forwarder/clients/pieces/join_store.h"
#include "forwarder/encoding/dropped_file.h"
#include "tests/forwarder/clients/pieces/pieced_records.h"

namespace holdfast {
namespace {

DueRecord with_piece_header(std::string_view name, const std::string& value) {
  DueRecord record = pieced_records("a.mp4", "0123456789", 4).front();
  for (Header& header : record.envelope.headers) {
    if (header.name == name) header.value = value;
  }
  return record;
}

TEST(PieceFormat, Headers_AreAsSpecified) {
  const auto records = pieced_records("dives/a b.mp4", "0123456789", 4);
  const std::string id(32, 'a');
  EXPECT_EQ(records[2].envelope.headers,
            (std::vector<Header>{{"Holdfast-Path", "/dives/a%20b.mp4.aaaaaaaaaaaaaaaa.00003"},
                                 {"Holdfast-Modified", "2001-09-09T01:46:40.123456789Z"},
                                 {"Holdfast-File", "/dives/a%20b.mp4"},
                                 {"Holdfast-Piece", id + " 10 4 3"}}));
  for (const DueRecord& record : records) {
    const auto piece = parse_piece(record.envelope);
    EXPECT_EQ(piece ? piece_headers(*piece) : std::vector<Header>(), record.envelope.headers);
  }
}

TEST(PieceFormat, MalformedHeaders_AreRefused) {
  const std::string id(32, 'a');
  EXPECT_TRUE(parse_piece(with_piece_header(kPieceHeader, id + " 40000 4 1").envelope));
  for (const char* rest :
       {"", " 10 4", " 10 4 0", " 10 4 4", " 10 4 3", " 10 0 1", " 0 4 1", " 40001 4 1", " 10 4 1 ", " 10 4 -1",
        "  10 4 1", " 10 4 cancel", " 10 4 end:", " 10 5 1", " 18446744073709551615 4 1"})
    EXPECT_FALSE(parse_piece(with_piece_header(kPieceHeader, id + rest).envelope)) << rest;
  for (const std::string& other : {std::string(31, 'a'), std::string(32, 'A'), "../" + std::string(29, 'a')})
    EXPECT_FALSE(parse_piece(with_piece_header(kPieceHeader, other + " 10 4 1").envelope)) << other;
  for (const char* path : {"", "/", "a", "/a/", "/%zz", "/../other/a", "//etc/a", "/a/./b", "/a%00"}) {
    const DueRecord record = with_piece_header(kPieceFileHeader, path);
    EXPECT_FALSE(transfer_of({&record, "key"}, "site")) << path;
  }
}

// Release 0.5.0 gives Holdfast-Path to dropped_file_of(), and knows no other header.
TEST(PieceFormat, EarlierGateway_StoresNumberedFilesThatSortInOrder) {
  const std::string content = varied_content(23);
  for (const std::string& name :
       {std::string("a.mp4"), std::string(255, 'n'), std::string(80, '?'), std::string(255, '\xff')}) {
    std::map<std::string, std::string> stored;
    for (const DueRecord& record : pieced_records("day/" + name, content, 2)) {
      const DroppedFile file =
          dropped_file_of(record.envelope, "site", record.key, "", NameBytes::windows).value_or(DroppedFile());
      EXPECT_EQ(file.directory, "site/day");
      EXPECT_NE(file.name, name);
      stored[file.name] = as_text(record.envelope.payload);
    }
    std::string joined;
    for (const auto& [file, piece] : stored) joined += piece;
    EXPECT_EQ(joined, content) << name;
  }
}

// Reports each record only after it has asked for more, and asks until no more come.
class GrowingTarget final : public Target {
 public:
  explicit GrowingTarget(std::vector<std::string>& keys) : keys_(keys) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    for (std::size_t place = 0; place < window.size(); ++place) {
      const Delivery& before = window[place];
      window = grown(window);
      EXPECT_EQ(before.record, window[place].record);
      keys_.push_back(window[place].record->key);
      note_unsent(place);
      report(place, retry("refused"));
    }
    return {};
  }

 private:
  std::vector<std::string>& keys_;
};

TEST(PieceHold, TargetThatCannotJoin_GetsEveryOtherRecord) {
  const auto pieces = pieced_records("a.mp4", "0123456789", 8);
  const std::vector<DueRecord> records{made_record(1, "a"), made_record(2, "b"), pieces[0],
                                       made_record(3, "c"), pieces[1],           pieces[2],
                                       made_record(4, "d")};
  std::vector<Delivery> window;
  window.reserve(records.size());
  for (const DueRecord& record : records) window.push_back({&record, record.key});
  for (std::size_t first = 1; first <= records.size(); ++first) {
    std::vector<std::string> keys;
    const auto target = hold_pieces(std::make_unique<GrowingTarget>(keys));
    std::size_t size = first;
    target->let_grow([&] { return std::span(window).first(size = std::min(size + 2, window.size())); });
    std::set<std::size_t> unsent;
    target->on_unsent([&](std::size_t place) { unsent.insert(place); });
    std::map<std::size_t, std::string> codes;
    const auto note = [&](std::size_t place, const Outcome& outcome) {
      EXPECT_TRUE(unsent.contains(place) && codes.emplace(place, outcome.state).second) << place;
    };
    ASSERT_TRUE(target->deliver(std::span(window).first(first), note).ok());
    EXPECT_EQ(keys, (std::vector<std::string>{"msg:1", "msg:2", "msg:3", "msg:4"}));
    ASSERT_EQ(codes.size(), records.size());
    for (const auto& [place, code] : codes)
      EXPECT_EQ(code, is_piece(records[place].envelope) ? "pieces_unsupported" : "refused");
  }
}

}  // namespace
}  // namespace holdfast
