// uplink_store_model.cc defines UplinkStore in memory: encoding its file would take most of a seed's time.
#pragma once

#include "spool/fs/file_system.h"

namespace holdfast::sim {

void erase_uplink_state();
// UplinkEnvironment needs one, but nothing reads or writes it.
FileSystem& unused_file_system();

}  // namespace holdfast::sim
