# Toolchain file for Debian's cross compilers. packaging/build_deb.sh sets CMAKE_SYSROOT to the unpacked libraries,
# HOLDFAST_ARCH to the Debian architecture (armhf) and HOLDFAST_TRIPLET to its GNU name (arm-linux-gnueabihf).
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES HOLDFAST_TRIPLET)

set(CMAKE_SYSTEM_NAME Linux)
string(REGEX MATCH "^[^-]+" CMAKE_SYSTEM_PROCESSOR "${HOLDFAST_TRIPLET}")
set(CMAKE_C_COMPILER ${HOLDFAST_TRIPLET}-gcc)
set(CMAKE_CXX_COMPILER ${HOLDFAST_TRIPLET}-g++)
set(CMAKE_LIBRARY_ARCHITECTURE ${HOLDFAST_TRIPLET})

# Programs come from the build machine, and everything else from the sysroot.
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/${HOLDFAST_TRIPLET}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)
unset(ENV{PKG_CONFIG_PATH})
