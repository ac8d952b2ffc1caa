// Keeps secrets on the command line from other users, who can read it with `ps` while a command runs.
#pragma once

#include <span>

namespace holdfast {

// Overwrites every URL, and the value of every option that can hold a secret. Call it once the words are copied.
void overwrite_secret_arguments(std::span<char*> arguments);

}  // namespace holdfast
