/* The shim as one segment at `shim::BASE`. It has no writable data, because all its state is in the kernel. */
ENTRY(shim_image)
PHDRS { image PT_LOAD; }
SECTIONS {
    . = 0x7f0000000000;
    .text : { *(.text.shim_image) *(.text .text.*) } :image
    .rodata : { *(.rodata .rodata.*) *(.data.rel.ro .data.rel.ro.*) *(.got .got.plt) }
    /DISCARD/ : { *(.eh_frame*) *(.gcc_except_table*) *(.note*) *(.comment) *(.data .data.*) *(.bss .bss.*) }
}
