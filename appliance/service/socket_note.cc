#include "appliance/service/socket_note.h"

#include "appliance/base/locked_file.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char* kSocketNote = "control.path";
constexpr std::size_t kMaxSocketNoteBytes = 256;

}  // namespace

void write_socket_note(const std::string& state_dir, const std::string& socket) {
  const auto directory = open_state_directory(state_dir);
  if (!directory) return;
  (void)(*directory)->remove(kSocketNote);
  (void)overwrite_file(**directory, kSocketNote, as_bytes(socket), FileSync::none);
}

void remove_socket_note(const std::string& state_dir) {
  if (const auto directory = open_state_directory(state_dir)) (void)(*directory)->remove(kSocketNote);
}

std::string read_socket_note(const std::string& state_dir) {
  const auto directory = open_state_directory(state_dir);
  if (!directory) return "";
  const auto bytes = read_file(**directory, kSocketNote, kMaxSocketNoteBytes);
  return bytes ? std::string(as_text(*bytes)) : "";
}

}  // namespace holdfast
