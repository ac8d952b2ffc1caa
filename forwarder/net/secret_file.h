// The one reader for files that hold secrets. It accepts them as editors save them: with a byte order mark, in UTF-16,
// with any line ends, and with blank lines.
//
// Threads: one per SecretFile. Errors are `unavailable` with the code "file_unusable"; they name the file and the
// cause, and never what is in the file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "forwarder/net/file_stamp.h"
#include "spool/base/result.h"

namespace holdfast {

// The whole of a regular file of at most `max_bytes`, as UTF-8 with LF line ends and no byte order mark. Text that is
// not UTF-16 keeps its bytes. The caller wipes the result.
Result<std::string> read_secret_text(const std::string& path, std::size_t max_bytes);
// The same conversion, for bytes that the caller has read. The error is `invalid` and its text only the cause.
Result<std::string> decode_secret_text(std::string_view bytes);
void wipe_secret(std::string& text);

// The first line that is not blank, without its line end; empty if there is none.
std::string_view first_filled_line(std::string_view text);

Error unusable_secret(const std::string& path, std::string_view cause);
// The text of such an error without its code.
std::string secret_problem(const Error& error);

enum class SecretKind : std::uint8_t {
  token,     // printable ASCII; blanks around it are removed
  password,  // anything but control characters; spaces are part of it
};

// A secret of one line, read again when the file has changed.
class SecretFile {
 public:
  explicit SecretFile(std::string path, SecretKind kind = SecretKind::token) : path_(std::move(path)), kind_(kind) {}
  ~SecretFile();
  SecretFile(const SecretFile&) = delete;
  SecretFile& operator=(const SecretFile&) = delete;

  bool is_named() const { return !path_.empty(); }
  // At least one character, without the line end. Valid until the next call.
  Result<std::string_view> read();
  // A copy of the secret, or an empty string if no file is configured.
  Result<std::string> read_if_named();

 private:
  const std::string path_;
  const SecretKind kind_;
  FileStamp stamp_;
  std::string text_;
};

}  // namespace holdfast
