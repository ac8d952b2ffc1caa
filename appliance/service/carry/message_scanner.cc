#include "appliance/service/carry/message_scanner.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kSearchBytes = std::size_t{64} << 10;

// Finds headers through a buffer, for offsets that only increase.
class HeaderSearch {
 public:
  HeaderSearch(const ReadAt& read, std::uint64_t size) : read_(read), size_(size) {}

  // Moves `offset` to the next magic, and returns what the file has of that header. Empty if there is none.
  ByteView next(std::uint64_t& offset) {
    while (offset + kMessageMagic.size() <= size_) {
      if (std::min<std::uint64_t>(offset + kMessageHeaderBytes, size_) > start_ + buffer_.size()) fill(offset);
      const ByteView rest = ByteView(buffer_).subspan(static_cast<std::size_t>(offset - start_));
      const std::size_t found = as_text(rest).find(kMessageMagic);
      if (found == 0) return rest.first(std::min(rest.size(), kMessageHeaderBytes));
      offset += found != std::string_view::npos ? found : rest.size() - (kMessageMagic.size() - 1);
    }
    return {};
  }

 private:
  void fill(std::uint64_t offset) {
    start_ = offset;
    buffer_.resize(static_cast<std::size_t>(std::min<std::uint64_t>(kSearchBytes, size_ - offset)));
    read_(start_, buffer_);
  }

  const ReadAt& read_;
  const std::uint64_t size_;
  std::uint64_t start_ = 0;
  Bytes buffer_;
};

}  // namespace

ScanResult scan_messages(const ReadAt& read, std::uint64_t size, const VisitMessage& visit) {
  ScanResult result;
  HeaderSearch search(read, size);
  Bytes message;
  std::uint64_t covered = 0;  // the end of the last message
  std::uint64_t tail = size;  // where an incomplete message begins, if no complete one follows
  // Overlapping headers could otherwise have each byte read millions of times.
  const std::uint64_t most_wasted = 4 * (size + kMaxMessageBytes);
  for (std::uint64_t offset = 0, wasted = 0; wasted <= most_wasted;) {
    const ByteView start = search.next(offset);
    if (start.empty()) break;
    const std::uint64_t at = offset++;
    const auto parsed = read_message_header(start);
    const auto* header = std::get_if<MessageHeader>(&parsed);
    const bool incomplete = header == nullptr ? start.size() < kMessageHeaderBytes : header->size > size - at;
    if (incomplete && at >= covered) tail = std::min(tail, at);
    if (header == nullptr && at == covered && std::get<Refusal>(parsed) == Refusal::bundle_version)
      result.unknown_version = true;
    if (header == nullptr || incomplete) continue;
    const std::uint64_t end = at + header->size;
    message.resize(header->size);
    read(at, message);
    const MessageCheck check = visit(*header, message, end);
    result.stopped = check == MessageCheck::stop;
    if (result.stopped) return result;
    if (check == MessageCheck::authentic) {
      offset = end;
    } else {
      wasted += header->size;
    }
    if (check == MessageCheck::damaged) continue;
    result.damaged_bytes += at - std::min(at, covered);
    covered = std::max(covered, end);
    tail = size;
  }
  if (size - covered < kMessageMagic.size()) tail = covered;
  result.damaged_bytes += tail - covered;
  result.truncated = tail < size || size == 0;
  return result;
}

}  // namespace holdfast
