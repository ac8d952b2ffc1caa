# Debian 12 has neither a pkg-config file nor a CMake package for cctz.
find_path(CCTZ_INCLUDE_DIR cctz/time_zone.h REQUIRED)
find_library(CCTZ_LIBRARY cctz REQUIRED)
target_include_directories(holdfast_forwarder SYSTEM PRIVATE ${CCTZ_INCLUDE_DIR})
target_link_libraries(holdfast_forwarder PRIVATE ${CCTZ_LIBRARY})
