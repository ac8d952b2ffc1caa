// Finds the bundles or receipts in a file that holds them one after another. After damage it resumes at the next
// kMessageMagic. It holds one message in memory, and reads a hostile file only a few times over.
#pragma once

#include <functional>
#include <span>

#include "forwarder/bundle/sealed_message.h"

namespace holdfast {

// Fills `out`, with zeros where the file cannot be read.
using ReadAt = std::function<void(std::uint64_t offset, std::span<std::uint8_t> out)>;

enum class MessageCheck : std::uint8_t {
  authentic,
  unchecked,  // for another key. Its size may be wrong, so messages that begin inside it are still found
  damaged,
  stop,  // ends the scan
};
// `end` is the offset after the message.
using VisitMessage = std::function<MessageCheck(const MessageHeader& header, ByteView message, std::uint64_t end)>;

struct ScanResult {
  std::uint64_t damaged_bytes = 0;  // that belong to no message
  bool truncated = false;           // the file is empty or ends inside a message; it may still be being copied
  bool unknown_version = false;     // some of the damage may be a newer format
  bool stopped = false;

  bool is_whole() const { return damaged_bytes == 0 && !truncated && !stopped; }
};

ScanResult scan_messages(const ReadAt& read, std::uint64_t size, const VisitMessage& visit);

}  // namespace holdfast
