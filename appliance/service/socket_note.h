// <state_dir>/control.path names the control socket of the running service. With it, `holdfast reload` finds the
// service after control.socket was changed in the file. It is only a hint: it is not synced, and errors are ignored.
#pragma once

#include <string>

namespace holdfast {

void write_socket_note(const std::string& state_dir, const std::string& socket);
void remove_socket_note(const std::string& state_dir);
// Empty if there is none.
std::string read_socket_note(const std::string& state_dir);

}  // namespace holdfast
